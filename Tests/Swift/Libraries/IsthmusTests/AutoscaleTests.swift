import Glibc
import Isthmus
import TestSupport
import Testing

struct AutoscaleTests {
    @Test func `Workers come with the tasks, and end with the client`() async throws {
        let client = try await Client.makeEmbedded(
            autoscale: 0...2, python: Build.python, swiftExecutable: try Build.product("TestFunctions"),
            binary: Build.binary)
        #expect(try await client.memory().count == 1)
        let worker: Int32 = try await client.submit(.python("os:getppid")).value
        await client.close()
        try await eventually("the worker has ended") { kill(worker, 0) != 0 }
    }

    @Test(arguments: [-1...2, 0...0]) func `A wrong range is an error`(range: ClosedRange<Int>) async {
        let error = await #expect(throws: IsthmusError.self) {
            _ = try await Client.makeEmbedded(autoscale: range)
        }
        #expect(error.map { "\($0)".split(separator: " ").contains("autoscale") } == true)
    }
}
