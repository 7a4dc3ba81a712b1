import Foundation

/// What tests need and a machine may lack. `Tests/kit/needs.py` does the same for the Python tests.
package enum Needs {
    /// Whether the tests with a real Redis run. With ISTHMUS_TEST_ALL they always do, and fail without it.
    package static let redis: Bool = {
        let environment = ProcessInfo.processInfo.environment
        let program = URL(filePath: #filePath).appending(path: "../../../../.venv/bin/redis-server")
        if environment["ISTHMUS_TEST_ALL"] == "1" { return true }
        if FileManager.default.isExecutableFile(atPath: program.standardized.path) { return true }
        let line =
            "redis: install Redis 7 or later, "
            + "for example Debian's redis-tools or conda-forge's redis-server\n"
        print("Left out: " + line, terminator: "")
        if let path = environment["ISTHMUS_LEFT_OUT"] {
            // pytest may append to the file at the same time.
            let descriptor = unsafe open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
            let file = FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
            try? file.write(contentsOf: Data(line.utf8))
        }
        return false
    }()
}
