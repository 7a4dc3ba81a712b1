import Posix
import TaskModel

/// The last bytes that a process wrote to a memory file and that were not collected yet. Collected parts
/// read as zeros (docs/internals/wire-protocol.md, "The executor's socket"), which do not occur in text.
func tail(of file: borrowing FileDescriptor, bytesMax: Int) -> [UInt8] {
    guard let size = try? file.size(), size > 0 else { return [] }
    let start = max(0, size - bytesMax)
    var bytes = [UInt8](repeating: 0, count: size - start)
    guard case .bytes(let count)? = try? file.read(into: &bytes, position: start) else { return [] }
    let present = bytes[..<count]
    let afterHole = present.lastIndex(of: 0).map { $0 + 1 } ?? present.startIndex
    return Array(present[afterHole...])
}

/// What a running process has written from a position on, or the end of it if that is more than is kept.
func newest(of file: borrowing FileDescriptor, from first: Int) -> (position: Int, bytes: [UInt8]) {
    guard let size = try? file.size(), size > first else { return (first, []) }
    let start = max(first, size - Limits.outputBytesPerTaskMax)
    var bytes = [UInt8](repeating: 0, count: size - start)
    guard case .bytes(size - start)? = try? file.read(into: &bytes, position: start),
        let grown = try? file.size()
    else { return (first, []) }
    // The executor may have released meanwhile what is not the end any more.
    let released = bytes.prefix(max(0, grown - Limits.outputBytesPerTaskMax - start)).lastIndex(of: 0) ?? -1
    return (start + released + 1, Array(bytes[(released + 1)...]))
}

/// The last lines of a program that runs no tasks, without secrets. Empty if nothing was written.
func lastCleanLines(of file: borrowing FileDescriptor) -> String {
    lastLines(in: file.lastWords(bytesMax: Limits.outputTailBytesMax))
}

func lastLines(in text: String) -> String {
    let lines = text.split(separator: "\n", omittingEmptySubsequences: true)
    return lines.suffix(Limits.outputTailLinesMax).joined(separator: "\n")
}
