import Posix

/// The addresses of the schedulers that a worker learns while it runs. The clients of its tasks and its
/// backends need them too, so they are in a file in memory, which each reads before it connects. A change
/// appends a line, so nobody sees half of one. `python/src/isthmus/_transport/addresses.py` reads it too.
package final class SchedulerList: Sendable {
    /// Names the file for the children of a worker.
    package static let variable = "ISTHMUS_SCHEDULER_LIST"
    /// More than 100,000 changes of the leader.
    private static let bytesMax = 16 << 20

    package let path: String
    private let file: FileDescriptor

    package init() throws {
        let file = try FileDescriptor.memoryFile("isthmus schedulers")
        path = "/proc/\(processID())/fd/\(file.rawValue)"
        self.file = file
    }

    /// Separated by commas, the leader first; nil before one is known.
    package var current: String? { Self.read(path) }

    package func replace(with addresses: String) throws { _ = try file.write(Array("\(addresses)\n".utf8)) }

    static func read(_ path: String) -> String? {
        let bytes = (try? readFile(path, bytesMax: bytesMax)) ?? []
        let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        return lines.dropLast().last.map { String(decoding: $0, as: UTF8.self) }
    }
}
