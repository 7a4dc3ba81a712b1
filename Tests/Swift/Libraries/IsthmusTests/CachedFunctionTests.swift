import Foundation
import Isthmus
import TestTraits
import Testing
import Wire

@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct CachedFunctionTests {
    @Test func `An equal call returns the stored result until it is refreshed or cleared`() async throws {
        let client = try await Build.makeEmbedded()
        let folder = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString).path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        func drawn(_ function: TaskFunction) async throws -> [Int] {
            let weights = Dictionary(uniqueKeysWithValues: (0..<20).shuffled().map { ("\($0)", $0) })
            return try await client.submit(function, weights).value
        }
        for directory in [nil, folder] {
            let draw = TaskFunction.swift("draw").cached(in: directory)
            let first = try await drawn(draw)
            #expect(try await drawn(draw.cached(in: directory, ttl: .seconds(3600))) == first)
            let second = try await drawn(draw.cached(in: directory, refresh: true))
            #expect(second != first)
            #expect(try await drawn(draw) == second)
            #expect(try await client.clearCached(draw) == 1)
            #expect(try await drawn(draw) != second)
        }
        let refusal = await #expect(throws: IsthmusError.self) {
            try await drawn(.python("builtins:len").cached())
        }
        #expect(refusal?.description.contains("only Swift functions") == true)
        await client.close()
    }

    @Test func `A call that runs while its results are cleared does not store its own`() async throws {
        let client = try await SharedCluster.client
        let folder = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString).path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        for directory in [nil, folder] {
            let name = uniqueName()
            let draw = TaskFunction.swift("drawSlowly").cached(in: directory)
            let running = try await client.submit(draw, name, as: Int.self)
            try await client.event("\(name) began").wait()
            #expect(try await client.clearCached(draw) == 0)
            try await client.event("\(name) may end").set()
            let first = try await running.value
            let second = try await client.submit(draw, name, as: Int.self).value
            #expect(second != first)
            #expect(try await client.submit(draw, name, as: Int.self).value == second)
            #expect(try await client.clearCached(draw) == 1)
        }
    }

    @Test func `A result of version 1 is read`() throws {
        let text = "lQHZIDQ3NWM5MjdiZjFmYWRmODg1M2NjYjM2OTA3NjU0ZDA2zxj1+oUo/HMBzwb7BXj96Q0cxAqRz0+hw+Q8e9Tk"
        let data = try #require(Data(base64Encoded: text))
        let stored = StoredResult(data, key: "475c927bf1fadf8853ccb36907654d06")
        #expect(stored?.value == .array([.int(5738082785281430756)]))
        #expect(StoredResult(data, key: "another") == nil)
    }
}
