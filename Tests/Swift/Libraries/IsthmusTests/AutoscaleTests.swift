import Glibc
import Isthmus
import TestSupport
import TestTraits
import Testing

@Suite(.exclusive, .needs(.cluster)) struct AutoscaleTests {
    @Test func `Workers come with the tasks, and end with the client`() async throws {
        let client = try await Client.makeEmbedded(
            autoscale: 0...2, python: Build.python, swiftExecutable: try Build.product("TestFunctions"),
            binary: Build.binary)
        #expect(try await client.memory().count == 1)
        let worker: Int32 = try await client.submit(.python("os:getppid")).value
        await client.close()
        try await eventually("the worker has ended") { kill(worker, 0) != 0 }
    }

    @Test(.needs(.packages("distributed"))) func `Dask hosts workers for both languages`() async throws {
        let source = """
            import distributed
            def start():
                distributed.kept = distributed.LocalCluster(
                    n_workers=1, processes=False, protocol="tcp://", host="127.0.0.1",
                    dashboard_address="127.0.0.1:0")
                return distributed.kept.scheduler_address
            """
        let owner = try await Build.makeEmbedded(slots: 1)
        let address: String = try await owner.submit(.python(source: source, name: "start")).value
        let client = try await Client.makeEmbedded(
            on: "dask://\(address)", autoscale: 0...1, python: Build.python,
            swiftExecutable: try Build.product("TestFunctions"), binary: Build.binary)
        let onDask = TaskOptions(placement: .init(backend: "dask", fallback: false))
        let first = try await client.submit(.python("builtins:abs"), -1, as: Int.self, options: onDask)
        #expect(try await client.submit(.swift("add1"), first, as: Int.self, options: onDask).value == 2)
        let list = try await client.actor(
            .python("builtins:list"), [7], options: ActorOptions(placement: onDask.placement))
        #expect(try await list.call("pop", as: Int.self).value == 7)
        await client.close()
        let error = await #expect(throws: IsthmusError.self) {
            _ = try await Client.makeEmbedded(
                on: "dask://\(address)?python=/no/python", python: Build.python, binary: Build.binary)
        }
        #expect(error.map { "\($0)".split(separator: " ").contains("wheel") } == true)
        await owner.close()
    }

    @Test func `Without slots there is no worker`() async throws {
        let client = try await Build.makeEmbedded(slots: 0)
        #expect(try await client.nodes().isEmpty)
        await client.close()
    }

    @Test(arguments: [-1...2, 0...0]) func `A wrong range is an error`(range: ClosedRange<Int>) async {
        let error = await #expect(throws: IsthmusError.self) {
            _ = try await Client.makeEmbedded(autoscale: range)
        }
        #expect(error.map { "\($0)".split(separator: " ").contains("autoscale") } == true)
    }
}
