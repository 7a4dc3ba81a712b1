import Posix

/// Turns what `faulthandler` and the kernel say of a process into text for users.
enum StackText {
    private static let bridge = "/isthmus_bridge/"
    /// A thread with no other frames belongs to Isthmus.
    private static let plumbing = [bridge, "/isthmus/_", "/threading.py", "/selectors.py"]

    /// The threads that run code of tasks, in the form of a traceback. After a crash, that is the thread
    /// which has crashed, if it has such frames.
    static func format(dump: String) -> String? {
        var threads: [(isCurrent: Bool, frames: [Substring])] = []
        for line in dump.split(separator: "\n") {
            if line.hasSuffix("(most recent call first):") {
                threads.append((line.hasPrefix("Current thread"), []))
            } else if line.hasPrefix("  File ") || line == "  ...", !threads.isEmpty {
                threads[threads.count - 1].frames.insert(line, at: 0)
            }
        }
        for place in threads.indices {
            let frames = threads[place].frames
            let start = frames.first == "  ..." ? 0 : frames.firstIndex { $0.contains(bridge) } ?? 0
            threads[place].frames = frames[start...].filter { !$0.contains(bridge) }
        }
        threads.removeAll { $0.frames.allSatisfy { frame in plumbing.contains { frame.contains($0) } } }
        if let crashed = threads.last(where: \.isCurrent) { threads = [crashed] }
        if threads.isEmpty { return nil }
        let title = threads.count == 1 ? "Stack" : "One of the threads in the task's process"
        let lines = threads.reversed().flatMap { thread in
            ["\(title) (most recent call last):"] + thread.frames.map { unescaped(asInTraceback($0)) }
        }
        return lines.joined(separator: "\n")
    }

    private static func asInTraceback(_ frame: Substring) -> String {
        guard let gap = frame.ranges(of: " in ").last else { return String(frame) }
        return "\(frame[..<gap.lowerBound]),\(frame[gap.lowerBound...])"
    }

    /// `faulthandler` writes only ASCII. Control characters and undecodable bytes keep their escapes.
    private static func unescaped(_ frame: String) -> String {
        let parts = frame.split(separator: "\\", omittingEmptySubsequences: false)
        return parts.dropFirst().reduce(String(parts[0])) { text, part in
            let length = ["x": 2, "u": 4, "U": 8][part.prefix(1)] ?? 0
            let digits = part.dropFirst().prefix(length)
            guard digits.count == length, digits.allSatisfy(\.isHexDigit),
                let scalar = UInt32(digits, radix: 16).flatMap({ Unicode.Scalar($0) }),
                !scalar.isASCII, scalar.properties.generalCategory != .control
            else { return "\(text)\\\(part)" }
            return "\(text)\(scalar)\(part.dropFirst(1 + length))"
        }
    }

    /// The state of an executor's first thread says little, because others may run its tasks.
    static func describe(process: Int32) -> String {
        guard let status = status(of: process) else { return "Process \(process) has ended." }
        let state = ["T", "t", "D"].contains(status.state) ? "\(words(status.state)) and " : ""
        return "Process \(process) (\(status.name)) \(state)has used \(status.cpu) s of cpu time."
    }

    /// It leaves out the arguments, which may contain secrets.
    static func describe(child: Int32) -> String {
        guard let status = status(of: child) else { return "Child process \(child) has ended." }
        return "Child process \(child) (\(status.name)) \(words(status.state)) and has used \(status.cpu) s "
            + "of cpu time."
    }

    private static func words(_ state: Substring) -> String {
        switch state {
        case "R": "is running"
        case "D": "waits for a disk or a device"
        case "T", "t": "is stopped by a signal or a debugger"
        case "Z": "has ended"
        default: "is waiting"
        }
    }

    private static func status(of process: Int32) -> (name: Substring, state: Substring, cpu: Double)? {
        // The file is gone once the process has ended.
        let text = String(decoding: (try? readSmallFile("/proc/\(process)/stat")) ?? [], as: UTF8.self)
        guard let open = text.firstIndex(of: "("), let close = text.lastIndex(of: ")") else { return nil }
        let fields = text[close...].split(separator: " ")
        guard fields.count > 13, let user = Double(fields[12]), let system = Double(fields[13]) else {
            return nil
        }
        // Linux reports these times in hundredths of a second.
        return (text[open..<close].dropFirst(), fields[1], (user + system) / 100)
    }
}
