import Posix
import WorkerCore

/// The process that builds one environment, and then keeps it in the cache for as long as it lives. It ends
/// with this object. `isthmus_bridge/packages/__main__.py` describes what it writes.
final class EnvironmentKeeper {
    let socket: FileDescriptor
    private let standardError: FileDescriptor
    private let child: ChildProcess
    private var unread: [UInt8] = []
    private(set) var hasEnded = false
    /// Whether the environment was built from files of this machine, which may change.
    var hasLocalFiles = false

    init(_ request: [UInt8], python: String, bridge: String) throws(PosixError) {
        let input = try FileDescriptor.memoryFile("isthmus packages")
        _ = try input.write(request)
        standardError = try FileDescriptor.memoryFile("isthmus packages errors")
        let pair = try SocketPair()
        try pair.ours.setNonBlocking()
        child = try ChildProcess(
            [python, bridge + "/packages/__main__.py"], environment: PythonEnvironment.cleanEnvironment(),
            descriptors: [
                input.rawValue, standardError.rawValue, standardError.rawValue, pair.theirs.rawValue,
            ])
        socket = try pair.ours.duplicate()
    }

    var lastOutput: String { lastCleanLines(of: standardError) }

    /// Asks it to compare its local files, and returns whether it will say `ready` again.
    func askForComparison() -> Bool {
        // A keeper that cannot be written to has ended, which `read` reports.
        guard hasLocalFiles, case .bytes? = try? socket.write([UInt8(ascii: "?")]) else { return false }
        return true
    }

    /// The lines that have arrived, each as its first word and the rest.
    func read() -> [(word: String, text: String)] {
        var piece = [UInt8](repeating: 0, count: 16 << 10)
        switch try? socket.read(into: &piece) {
        case .bytes(let count)?: unread += piece[..<count]
        case .wouldBlock?: break
        case .endOfFile?, nil: hasEnded = true
        }
        var lines = unread.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        unread = Array(lines.removeLast())
        return lines.map { line in
            let word = line.prefix { $0 != UInt8(ascii: " ") }
            let text = line.dropFirst(word.count + 1)
            return (String(decoding: word, as: UTF8.self), String(decoding: text, as: UTF8.self))
        }
    }
}

extension ExecutorCommandLine {
    /// That of a Python executor, for the virtual environment in this folder.
    func inEnvironment(at folder: String) -> ExecutorCommandLine {
        var arguments = arguments
        if let option = arguments.firstIndex(of: "--python") {
            arguments[option + 1] = folder + "/bin/python"
        }
        let changes = [
            "VIRTUAL_ENV": folder, "PATH": "\(folder)/bin:\(environmentVariable("PATH") ?? "/usr/bin:/bin")",
            // What the worker has there must not hide the versions that were asked for.
            "ISTHMUS_PATH_LAST": environmentVariable("PYTHONPATH") ?? "",
        ]
        return ExecutorCommandLine(arguments: arguments, environment: environment, threadLimits: threadLimits)
            .changing(changes)
    }
}
