import Foundation
import Isthmus
import TestTraits
import Testing

/// How a client is made, and what its errors tell a Swift program.
@Suite(.exclusive, .needs(.cluster)) struct ConfigurationTests {
    @Test @MainActor func `A scope waits for its tasks, and closes its client`() async throws {
        let configuration = Client.Configuration.embedded(slots: 1) {
            ($0.cluster.python, $0.cluster.binary) = (Build.python, Build.binary)
            $0.environment = ["SHOP": "open"]
        }
        var kept: Client?
        let task = try await withClient(configuration) { client in
            MainActor.assertIsolated()
            kept = Client.current
            return try await client.submit(.python("os:getenv"), "SHOP", as: String.self)
        }
        #expect(try await task.value == "open")
        await #expect(throws: IsthmusError.closed) {
            try await kept?.submit(.python("builtins:int"), as: Int.self)
        }
    }

    @Test func `A scope that throws drops its tasks`() async throws {
        struct Oops: Error { let task: RemoteTask<Int?> }
        let address = try await SharedCluster.client.address
        let error = await #expect(throws: Oops.self) {
            try await withClient(.connect(address)) {
                throw Oops(task: try await $0.submit(.python("time:sleep"), 1_000))
            }
        }
        await #expect(throws: IsthmusError.closed) { try await error?.task.value }
    }

    @Test func `Settings that would have no effect are refused`() async {
        let wrong: [Client.Configuration] = [
            .embedded { $0.keys = "client.key" }, .embedded(slots: 1) { $0.address = "ipc:///nowhere" },
        ]
        for configuration in wrong {
            let error = await #expect(throws: IsthmusError.self) {
                try await withClient(configuration) { _ in }
            }
            #expect(error?.code == .invalidOptions)
        }
    }

    @Test func `A missing module names the remedies of Swift`() async throws {
        let client = try await SharedCluster.client
        let missing = try await client.submit(.python("nowhere:f"), as: Int.self)
        let calls: [() async throws -> Void] = [
            { _ = try await missing.value },
            { _ = try await client.submit(.python("builtins:abs"), missing, as: Int.self).value },
            { _ = try await client.submit(.python("builtins:exec"), "import nowhere", as: Int.self).value },
            { _ = try await client.python.import("nowhere") },
            { for try await _ in client.map(.python("nowhere:f"), over: 0..<2, as: Int.self) {} },
        ]
        for call in calls {
            let error = await #expect(throws: IsthmusError.self) { try await call() }
            let text = error?.description ?? ""
            #expect(text.contains("`pythonModules:`") && text.contains("`packages:`"), "\(text)")
            #expect(text.contains(FileManager.default.currentDirectoryPath), "\(text)")
            #expect(!text.contains("Client(") && !text.contains("register_pickle"), "\(text)")
        }
    }

    @Test func `The advice of other libraries stays as it is`() async throws {
        let advice = "größer: use cache=True, or py_modules"
        let task = try await SharedCluster.client.submit(
            .python("builtins:exec"), "raise ValueError('\(advice)')", as: Int.self)
        let error = await #expect(throws: IsthmusError.self) { try await task.value }
        #expect(error?.code == .python && error?.description.contains(advice) == true)
    }
}
