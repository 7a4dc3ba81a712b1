import Foundation
import Isthmus
import Testing

/// Python code that a Swift client brings to the workers.
@Suite struct CodeTests {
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
