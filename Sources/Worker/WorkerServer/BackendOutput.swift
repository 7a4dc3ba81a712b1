import Posix
import TaskModel

/// What the process of a backend writes to a memory file: its ready line, and what the engine prints.
struct BackendOutput: ~Copyable {
    /// How the ready line of `isthmus.backend_worker` begins. Engines may print before it.
    private static let readyPrefix = Array("{\"name\": ".utf8)

    let file: FileDescriptor
    /// Whether the output is only kept for an error message, instead of being passed on to the log.
    let isQuiet: Bool
    /// Whether the process has accepted its address and found the engine's packages.
    private(set) var isReady = false
    private var position = 0

    init(isQuiet: Bool) throws(PosixError) {
        self.isQuiet = isQuiet
        file = try .memoryFile("isthmus backend")
    }

    /// Takes what was written since the last call, and frees all but the last part of the file.
    mutating func collect(hasEnded: Bool) throws(PosixError) {
        let start = position
        while position < (try file.size()) {
            var bytes = [UInt8](repeating: 0, count: Limits.outputTailBytesMax)
            guard case .bytes(let count) = try file.read(into: &bytes, position: position) else { break }
            // Only complete lines, or words of a long one, so that no secret is cut in two.
            let (read, newline) = (bytes[..<count], UInt8(ascii: "\n"))
            let end = isReady ? read.lastIndex(of: newline) : read.firstIndex(of: newline)
            if end == nil, count < bytes.count, !hasEnded { break }
            let space = count == bytes.count ? read.lastIndex(of: UInt8(ascii: " ")) : nil
            let last: Int = end ?? space ?? (count - 1)
            let taken = read[...last]
            position += taken.count
            if !isReady, taken.firstRange(of: Self.readyPrefix) != nil {
                isReady = true
            } else if !isQuiet {
                StandardStream.error.write(Array(String(decoding: taken, as: UTF8.self).withoutSecrets.utf8))
            }
        }
        if position > start, position > Limits.outputTailBytesMax {
            try file.punchHole(from: 0, count: position - Limits.outputTailBytesMax)
        }
    }

    /// The end of a sentence about a process that has given up.
    var lastWords: String { isQuiet ? ": \(lastCleanLines(of: file))" : "; its own message is above" }
}
