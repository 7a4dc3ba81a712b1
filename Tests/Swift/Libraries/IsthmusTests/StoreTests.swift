import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// `put`, and the report of the stores.
@Suite(.exclusive, .timeLimit(.minutes(2)), .needs(.cluster)) struct StoreTests {
    private static let large = 8 << 20

    @Test func `put needs no slot`() async throws {
        let client = try await Build.makeEmbedded(slots: 1)
        let marker = Marker()
        _ = try await client.submit(Marker.pythonSleep, 600, marker.path, as: NoValue.self)
        try await eventually("the slot is taken") { marker.isThere }
        #expect(try await client.put(["a": 1]).value == ["a": 1])
        let data = Data(repeating: 7, count: Self.large)
        let large = try await client.options(TaskOptions(replicas: 1)).put(data)
        #expect(try await large.outcome.attempt == 0)
        #expect(try await large.value == data)
        await client.close()
    }

    @Test(.needs(.packages("numpy"))) func `Both languages read a value that was put`() async throws {
        let client = try await SharedCluster.client
        for count in [3, 1 << 18] {
            let array = try await client.put(try NDArray([Double](repeating: 1, count: count)))
            for sum in [TaskFunction.swift("sum"), .python("numpy:sum")] {
                #expect(try await client.submit(sum, array, as: Double.self).value == Double(count))
            }
        }
    }

    @Test func `An error names put`() async throws {
        let client = try await SharedCluster.client
        let never = Date(timeIntervalSince1970: .infinity)
        let error = await #expect(throws: IsthmusError.self) { try await client.put(never) }
        #expect(error?.description.hasPrefix("the value of put cannot be sent") == true)
    }

    @Test func `The message of an error is cut`() async throws {
        let text = String(repeating: "x", count: 500_000)
        let task = try await SharedCluster.client.submit(.swift("throws"), text, as: Int.self)
        let error = await #expect(throws: IsthmusError.self) { try await task.value }
        #expect(error?.swiftFailure?.message.hasSuffix("x ... 434464 bytes left out") == true)
    }

    @Test func `A large result is in the store of its worker`() async throws {
        let client = try await Build.makeEmbedded(slots: 1)
        let task = try await client.submit(.swift("bytes"), Self.large, as: Data.self)
        let worker = try await task.outcome.worker
        #expect(Set(try await client.memory().map(\.session)) == [worker, String(repeating: "0", count: 16)])
        try await eventually("the value is reported") {
            try await client.memory().contains { $0.session == worker && $0.memoryBytes >= Self.large }
        }
        #expect(try await task.value.count == Self.large)
        await client.close()
        await #expect(throws: IsthmusError.closed) { try await client.memory() }
    }
}
