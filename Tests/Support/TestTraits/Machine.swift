import Foundation

/// The programs that tests find on this machine. Those of the checkout's `.venv` come first.
package enum Machine {
    package static let repository = URL(filePath: #filePath).appending(path: "../../../..").standardized.path

    /// The Python for tasks. Without `.venv`, it is the one that a cluster would choose.
    package static let python: String? = {
        let named = variable("ISTHMUS_PYTHON").map { $0.contains("/") ? [$0] : onPath($0) } ?? []
        let active = variable("VIRTUAL_ENV").map { [$0 + "/bin/python"] } ?? []
        return ([repository + "/.venv/bin/python"] + named + active + onPath("python3"))
            .first(where: FileManager.default.isExecutableFile)
    }()

    /// PyTorch is beside the packages of that Python, so that only its own tests find it.
    package static let torchFolder =
        URL(filePath: python ?? "/").deletingLastPathComponent().path + "/../torch"

    /// The tests use commands that came with Redis 7.
    package static let redisServer: String? =
        ([repository + "/.venv/bin/redis-server"] + onPath("redis-server")).first {
            output(of: $0, ["--version"])?.contains(/v=[1-6]\./) == false
        }

    /// The packages of `python` that are new enough; none if it cannot run tasks.
    static let pythonPackages: Set<String> = {
        let script = repository + "/Tests/Support/TestTraits/usable_packages.py"
        let names = python.flatMap { output(of: $0, ["-B", script]) } ?? ""
        return Set(names.split(separator: "\n").map(String.init))
    }()

    static func variable(_ name: String) -> String? {
        ProcessInfo.processInfo.environment[name].flatMap { $0.isEmpty ? nil : $0 }
    }

    static func onPath(_ name: String) -> [String] {
        (variable("PATH") ?? "").split(separator: ":").map { "\($0)/\(name)" }
            .filter(FileManager.default.isExecutableFile)
    }

    /// nil if the program is missing or fails.
    private static func output(of program: String, _ arguments: [String]) -> String? {
        let (process, pipe) = (Process(), Pipe())
        process.executableURL = URL(filePath: program)
        process.arguments = arguments
        process.standardOutput = pipe
        guard (try? process.run()) != nil else { return nil }
        let data = pipe.fileHandleForReading.readDataToEndOfFile()
        process.waitUntilExit()
        return process.terminationStatus == 0 ? String(decoding: data, as: UTF8.self) : nil
    }
}
