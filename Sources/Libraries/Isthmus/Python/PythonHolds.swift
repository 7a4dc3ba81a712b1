import Synchronization
import TaskModel

/// What a program knows of the blocks, closures and locks that have an interpreter to themselves. Python
/// decides which request has to wait. This says when to send it again.
final class PythonHolds: Sendable {
    private struct State {
        var change = Promise<Void>()
        var admissions = 0
        var begunBlocks = 0
        var endedBlocks = 0
    }

    /// The error of a call that gives up.
    static let failure = IsthmusError.limit(
        "another Swift task has had the interpreter to itself for longer than this call may wait "
            + "(\(Limits.pythonHoldWaitMax.shown), or the interpreter's `deadline`). That task is in a "
            + "`with` block or a closure, or has called a lock's `acquire()`. If it waits for this call, "
            + "make the call in a child task of that block or closure, and take locks with `with`. "
            + "Otherwise give it a `client.makeInterpreter()` of its own")

    /// The queue of the callers outside of all such blocks.
    let turns = PythonTurns()
    let runningRequests = Atomic(0)
    private let state = ClientMutex(State())

    /// Resolved when the next holder may have ended.
    var nextChange: Promise<Void> { state.withLock { $0.change } }

    func change() { state.withLock { exchange(&$0.change, with: Promise()) }.resolve(.success(())) }

    var isComputing: Bool { runningRequests.load(ordering: .relaxed) > 0 }

    /// The number of calls that have run after they were put off.
    var admissions: Int { state.withLock { $0.admissions } }

    func noteAdmission() { state.withLock { $0.admissions += 1 } }

    func beginBlock() { state.withLock { $0.begunBlocks += 1 } }

    func endBlock() { state.withLock { $0.endedBlocks += 1 } }

    /// The number of exclusive blocks so far; nil while one is open.
    var pastBlocks: Int? { state.withLock { $0.begunBlocks == $0.endedBlocks ? $0.endedBlocks : nil } }
}
