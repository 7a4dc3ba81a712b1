import Foundation
import Isthmus
import TestTraits
import Testing

/// Python code that a Swift client brings to the workers.
@Suite(.exclusive, .needs(.cluster)) struct CodeTests {
    @Test func `Definitions keep shipped code, and served coroutines share an executor`() async throws {
        let folder = NSTemporaryDirectory() + "/isthmus-test-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try """
        import asyncio, os
        def note(name): open(os.path.join(os.environ["NOTES"], name), "w").close()
        arrived = []
        async def meet(name):
            arrived.append(name)
            while len(arrived) < 3: await asyncio.sleep(0.01)
            note(name)
        """.write(toFile: folder + "/shop.py", atomically: false, encoding: .utf8)
        let client = try await Client.makeEmbedded(
            slots: 1, python: Build.python, binary: Build.binary, pythonModules: [folder + "/shop.py"],
            environment: ["NOTES": folder])
        let names = client.queue("names", of: String.self)
        try await names.serve(.python("shop:meet"), concurrency: 3, options: TaskOptions(mode: .asyncio))
        try await client.schedule("tick", .every(.milliseconds(100)), .python("shop:note"), "tick")
        let before = try await client.submit(.python("os:getpid"), as: Int.self).value
        #expect(try await client.restartAllExecutors().workers == 1)
        #expect(try await client.submit(.python("os:getpid"), as: Int.self).value != before)
        for name in ["a", "b", "c"] { try await names.put(name) }
        let deadline = ContinuousClock.now + .seconds(60)
        while try FileManager.default.contentsOfDirectory(atPath: folder).count < 5 {
            try #require(ContinuousClock.now < deadline)
            try await Task.sleep(for: .milliseconds(10))
        }
        await client.close()
    }

    @Test func `Shipped code runs, and a restart ships its edit`() async throws {
        let folder = NSTemporaryDirectory() + "/isthmus-test-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        func write(_ version: String) throws {
            try "import os\ndef f(): return ['\(version)', os.environ['SHOP'], *os.listdir()]"
                .write(toFile: folder + "/shop.py", atomically: false, encoding: .utf8)
        }
        try write("old")
        let client = try await Client.makeEmbedded(
            slots: 1, python: Build.python, binary: Build.binary, workingDirectory: folder,
            environment: ["SHOP": "open"], maxTasksPerChild: 3)
        let before = try await client.submit(.python("shop:f"), as: [String].self).value
        #expect(before.first == "old" && before.contains("open") && before.contains("shop.py"))
        try write("new")
        try client.restartExecutors()
        #expect(try await client.submit(.python("shop:f"), as: [String].self).value.first == "new")
        var processes: Set<Int> = []
        let pid = TaskFunction.python(source: "import os\ndef f(_): return os.getpid()", name: "f")
        for try await one in client.map(pid, over: 0..<5, as: Int.self) { processes.insert(one) }
        #expect(processes.count == 2)
        await client.close()
        #expect(throws: IsthmusError.self) { try client.restartExecutors() }
        await #expect(throws: IsthmusError.self) {
            try await Client.makeEmbedded(pythonModules: [folder + "/missing.py"])
        }
    }
}
