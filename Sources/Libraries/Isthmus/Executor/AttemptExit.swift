import Dispatch
import Synchronization

/// Lets an attempt end while its function is suspended. The executor ends then too, because the function
/// still holds whatever it has acquired.
final class AttemptExit: Sendable {
    /// The thread of the executor waits for this.
    let done = DispatchSemaphore(value: 0)
    private let functionTask = Atomic(0)
    private let taken = Atomic(false)

    var isTaken: Bool { taken.load(ordering: .acquiring) }

    /// Whether the caller is the function of the attempt itself, and not one of its child tasks.
    var isInFunctionTask: Bool { functionTask.load(ordering: .relaxed) == Self.currentTask }

    func noteFunctionTask() { functionTask.store(Self.currentTask, ordering: .relaxed) }

    func take() {
        taken.store(true, ordering: .releasing)
        done.signal()
    }

    /// Safe, because the reference to the task does not leave the closure.
    private static var currentTask: Int { unsafe withUnsafeCurrentTask { unsafe $0?.hashValue ?? 1 } }
}
