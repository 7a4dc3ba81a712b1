internal import Glibc
internal import Posix
internal import Synchronization
internal import TaskModel
internal import Wire

/// Descriptor 1 or 2, redirected to a memory file that is divided between tasks. Everything written since
/// the last call of `cut` belongs to the task that just ended, including the output of C code and child
/// processes.
final class CapturedStream: Sendable {
    private let kind: OutcomePart
    /// A separate descriptor, so that a task may redirect descriptors 1 and 2.
    private let file: FileDescriptor
    /// The offset at which the next task's output begins.
    private let cutAt: Atomic<Int>
    /// The offset of the first byte whose memory has not been released.
    private let heldFrom: Atomic<Int>
    /// How many bytes of a task are kept.
    let keptMax = Atomic(Limits.outputBytesPerTaskMax)

    /// Nil for a terminal, a pipe or a file on disk, which are not captured.
    init?(_ descriptor: Int32, _ kind: OutcomePart) {
        guard fcntl(descriptor, Self.getSeals) >= 0 else { return nil }
        let borrowed = FileDescriptor(owning: descriptor)
        let duplicate = try? borrowed.duplicate()
        _ = borrowed.release()
        guard let duplicate, let size = try? duplicate.size() else { return nil }
        self.kind = kind
        file = duplicate
        cutAt = Atomic(size)
        heldFrom = Atomic(size)
    }

    /// The constant F_GET_SEALS. The call succeeds only for memory files.
    private static let getSeals: Int32 = 1034

    func noteStart(in activity: borrowing Activity) {
        activity.note(start: cutAt.load(ordering: .relaxed), of: kind)
    }

    /// Returns what was written since the last call. If it is too long, only the end is returned.
    func cut(afterFailure: Bool) -> TaskOutcome.Part? {
        let start = cutAt.load(ordering: .relaxed)
        guard let end = try? file.appendedSize(), end != start else { return nil }
        guard end > start else {
            // The task has truncated the file.
            cutAt.store(end, ordering: .relaxed)
            heldFrom.store(end, ordering: .relaxed)
            return nil
        }
        let kept = max(start, end - keptBytes(afterFailure: afterFailure))
        var bytes = [UInt8](repeating: 0, count: end - kept)
        guard case .bytes(let count) = try? file.read(into: &bytes, position: kept) else { return nil }
        bytes.removeSubrange(count...)
        if kept > start { bytes = OutputPiece.note(missing: kept - start) + bytes }
        cutAt.store(end, ordering: .relaxed)
        giveBack(upTo: end)
        return TaskOutcome.Part(kind, .raw, bytes)
    }

    private func keptBytes(afterFailure: Bool) -> Int {
        max(keptMax.load(ordering: .relaxed), afterFailure ? Limits.failureOutputBytesMax : 0)
    }

    /// Releases memory while a task writes more than will be kept. The watcher calls it. It only releases
    /// bytes that `cut` will not read.
    func trim() {
        guard let size = try? file.size() else { return }
        let kept = size - keptBytes(afterFailure: true)
        if kept - heldFrom.load(ordering: .relaxed) > ExecutorLimits.outputHeldMax { giveBack(upTo: kept) }
    }

    /// What stays in a file that the worker copies to its own output, which the sticky bit says.
    private static let shownBytesKept = 9 << 20

    private func giveBack(upTo wanted: Int) {
        var status = stat()
        let isShown = unsafe fstat(file.rawValue, &status) == 0 && status.st_mode & 0o1000 != 0
        let end = isShown ? max(0, wanted - Self.shownBytesKept) : wanted
        let start = heldFrom.exchange(end, ordering: .relaxed)
        if end > start { try? file.punchHole(from: start, count: end - start) }
    }
}
