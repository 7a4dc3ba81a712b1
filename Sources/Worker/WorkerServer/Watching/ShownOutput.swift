internal import Glibc
import Posix
import Synchronization
import TaskModel

extension Limits {
    static let shownOutputPollMicroseconds: UInt32 = 100_000
    /// How far copying may fall behind. `CapturedStream` keeps a little more.
    static let shownOutputLagMax = 8 << 20
    /// A longer line is divided.
    static let shownLineBytesMax = 64 << 10
}

/// Copies what an executor writes to the worker's standard error, in whole lines. It does so for memory files
/// with the sticky bit, which either process may set (docs/internals/wire-protocol.md).
///
/// It has its own thread, so that a slow reader does not hold up the worker's loop.
final class ShownOutput: Sendable {
    private final class Source: Sendable {
        let file: FileDescriptor
        let position: Atomic<Int>

        init(_ descriptor: Int32, from start: Int) {
            file = FileDescriptor(owning: descriptor)
            position = Atomic(start)
        }
    }

    /// Keeps the lines of different executors apart.
    private static let writing = Mutex(())
    private let sources: [Source]
    private let isOver = Atomic(false)

    static func ask(for descriptor: Int32) { _ = fchmod(descriptor, 0o1777) }

    static func isAsked(for descriptor: Int32) -> Bool {
        var status = stat()
        return unsafe fstat(descriptor, &status) == 0 && status.st_mode & 0o1000 != 0
    }

    init(_ descriptors: [Int32]) {
        // What was released before is a hole. The files are for appending, so their offset is free to use.
        let seekData: Int32 = 3
        sources = descriptors.map { fcntl($0, F_DUPFD_CLOEXEC, 0) }.filter { $0 >= 0 }.map { descriptor in
            let (end, data) = (lseek(descriptor, 0, SEEK_END), lseek(descriptor, 0, seekData))
            return Source(descriptor, from: data < 0 ? end : data)
        }
        do {
            try OSThread(name: "output", stackBytes: 256 << 10) { self.run() }.detach()
        } catch {
            isOver.store(true, ordering: .relaxed)
            StandardStream.error.write("[the output of an executor cannot be shown: \(error)]\n")
        }
    }

    /// The executor has ended. The worker may end next, so this waits a moment for the last lines.
    func finish() {
        if isOver.exchange(true, ordering: .relaxed) { return }
        let deadline = MonotonicClock.now + .milliseconds(250)
        while sources.contains(where: hasMore), MonotonicClock.now < deadline {
            usleep(1_000)
        }
    }

    private func hasMore(_ source: Source) -> Bool {
        ((try? source.file.size()) ?? 0) > source.position.load(ordering: .relaxed)
    }

    private func run() {
        while true {
            let isLast = isOver.load(ordering: .relaxed)
            let copied = sources.map { copy($0, isLast: isLast) }
            if copied.contains(true) { continue }
            if isLast { return }
            usleep(Limits.shownOutputPollMicroseconds)
        }
    }

    /// Returns whether there was something to copy.
    private func copy(_ source: Source, isLast: Bool) -> Bool {
        guard let size = try? source.file.size() else { return false }
        var position = source.position.load(ordering: .relaxed)
        // A task has truncated the file, as `> /dev/stderr` does.
        if size < position {
            position = 0
            source.position.store(0, ordering: .relaxed)
        }
        guard size > position else { return false }
        let start = max(position, size - Limits.shownOutputLagMax)
        var bytes = [UInt8](repeating: 0, count: min(size - start, Limits.shownLineBytesMax))
        guard case .bytes(let read)? = try? source.file.read(into: &bytes, position: start), read > 0 else {
            return false
        }
        let newline = UInt8(ascii: "\n")
        let lineEnd = bytes[..<read].lastIndex(of: newline)
        guard lineEnd != nil || isLast || read == Limits.shownLineBytesMax else { return false }
        let count = lineEnd.map { $0 + 1 } ?? read
        var text: [UInt8] = bytes[..<count].filter { $0 != 0 }
        if lineEnd == nil, !text.isEmpty { text.append(newline) }
        if start > position {
            text = Array("[\(start - position) bytes came too fast to be shown]\n".utf8) + text
        }
        Self.writing.withLock { _ in StandardStream.error.write(text) }
        source.position.store(start + count, ordering: .relaxed)
        return true
    }
}
