import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// Large `Data` and `NDArray` values are views of shared memory, and behave like any other value.
@Suite(.exclusive, .timeLimit(.minutes(2)), .needs(.cluster)) struct ViewTests {
    private static let data = Data((0..<(2 << 20)).map { UInt8($0 % 251) })

    @Test func `A large result is a view, and nobody else sees a write to it`() async throws {
        let client = try await SharedCluster.client
        var task: RemoteTask<Data>? = try await client.submit(.swift("sameData"), Self.data)
        var first = try #require(try await task?.value)
        #expect(try first.isInSegment && first == Self.data && first.startIndex == 0)
        first[5] = 255
        var second = try #require(try await task?.value)
        #expect(second == Self.data && first[5] == 255)
        task = nil
        let copy = second
        second[6] = 255
        second.append(1)
        #expect(copy == Self.data && second[6] == 255 && second.count == Self.data.count + 1)
    }

    @Test func `Large arguments are views, and nobody else sees a write to them`() async throws {
        let client = try await SharedCluster.client
        let scribble = TaskFunction.swift("scribble")
        #expect(
            try await client.submit(scribble, Self.data, Self.data, as: [Bool].self).value == [true, true])
        let shared = try await client.submit(.swift("sameData"), Self.data, as: Data.self)
        for _ in 0..<3 {
            #expect(try await client.submit(scribble, shared, shared, as: [Bool].self).value == [true, true])
        }
        #expect(try await shared.value == Self.data)
    }

    @Test(.needs(.packages("numpy")))
    func `The elements of a received array are read where they are`() async throws {
        let client = try await SharedCluster.client
        let count = 1 << 18
        let task = try await client.submit(.python("numpy:arange"), Double(count), as: NDArray.self)
        let array = try await task.value
        #expect(try array.data.isInSegment)
        #expect(try array.view(as: Double.self).elementsEqual((0..<count).map(Double.init)))
        #expect(throws: NDArrayError.self) { try array.view(as: Int64.self) }
        var data = array.data
        data[15] = 0
        #expect(try array.view(as: Double.self)[1] == 1)
        let changed = try NDArray(dtype: array.dtype, shape: array.shape, data: data)
        #expect(try await client.submit(.swift("echo"), changed, as: NDArray.self).value == changed)
    }

    @Test func `An array that was made here has a view too`() throws {
        #expect(try Array(NDArray([1, -2] as [Int32]).view(as: Int32.self)) == [1, -2])
        let short = try NDArray(dtype: "<u2", shape: [2], data: Data([9, 1, 0, 0, 1])[1...])
        #expect(try Array(short.view(as: UInt16.self)) == [1, 256])
        #expect(try NDArray([Double]()).view(as: Double.self).isEmpty)
    }

    @Test(.needs(.packages("numpy")))
    func `A large array shares the program's elements, and does not see later writes`() async throws {
        var numbers = (0..<1 << 18).map(Int32.init)
        let array = try NDArray(numbers, shape: [2, 1 << 17])
        let start = try array.withSpan(as: Int32.self) {
            unsafe $0.withUnsafeBytes { Int(bitPattern: $0.baseAddress) }
        }
        let own = unsafe numbers.withUnsafeBytes { Int(bitPattern: $0.baseAddress) }
        #expect(start == own)
        numbers[1] = -1
        #expect(try array.view(as: Int32.self)[1] == 1)
        #expect(array.dtype == "<i4" && array.bytes[4..<9] == [1, 0, 0, 0, 2])
        let back = try await SharedCluster.client.submit(.python("numpy:copy"), array, as: NDArray.self).value
        #expect(back == array && back.hashValue == array.hashValue)
        #expect(throws: NDArrayError.self) { try NDArray(numbers, shape: [3]) }
    }

    /// The elements go to byte 64 of a segment, and are copied in another way from shortly before that.
    @Test(arguments: [32, 33, 48, 63, 64])
    func `An array arrives unchanged from any place in a page`(place: Int) async throws {
        let address = unsafe Self.data.withUnsafeBytes { (bytes: UnsafeRawBufferPointer) in
            Int(bitPattern: bytes.baseAddress)
        }
        let data = Self.data[((place - address) & 4_095)...]
        let array = try NDArray(dtype: "|u1", shape: [data.count], data: data)
        let back = try await SharedCluster.client.submit(.swift("echo"), array, as: NDArray.self).value
        #expect(back.data == data)
    }

    @Test func `Slices and large elements of a map arrive unchanged`() async throws {
        let client = try await SharedCluster.client
        let inputs = [Self.data[3...], Data(), Self.data[7..<9]] + (1...6).map { Data([$0]) }
        var outputs: [Data] = []
        for try await data in client.map(.swift("sameData"), over: inputs, as: Data.self, chunkSize: 9) {
            outputs.append(data)
        }
        #expect(outputs == inputs && outputs.allSatisfy { $0.startIndex == 0 })
    }

    @Test func `A value may be larger than the credit of its client`() async throws {
        let client = try await Client(connecting: try await SharedCluster.client.address)
        let parts = Array(repeating: Self.data, count: 260)
        #expect(try await client.submit(.swift("countBytes"), parts, as: Int.self).value == 520 << 20)
        await client.close()
    }
}
