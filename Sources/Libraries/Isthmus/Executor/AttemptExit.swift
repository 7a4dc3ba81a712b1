import Dispatch
import Logging
import Posix
import Synchronization

/// Lets an attempt end while its function is suspended. The executor ends then too, because the function
/// still holds whatever it has acquired.
final class AttemptExit: Sendable {
    /// The thread of the executor waits for this.
    let done = DispatchSemaphore(value: 0)
    /// Begun with the attempt. Nil for a function that is not expected to have steps, to save the time.
    let resources: ResourceWatch?
    private let functionTask = Atomic(0)
    private let taken = Atomic(false)
    private let steps = Atomic(false)
    private let warning = ClientMutex<String?>(nil)

    init(expectingSteps: Bool) { resources = expectingSteps ? ResourceWatch(excusingEarlier: true) : nil }

    var hasSteps: Bool { steps.load(ordering: .relaxed) }

    func noteSteps() { steps.store(true, ordering: .relaxed) }

    var isTaken: Bool { taken.load(ordering: .acquiring) }

    /// Whether the caller is the function of the attempt itself, and not one of its child tasks.
    var isInFunctionTask: Bool { functionTask.load(ordering: .relaxed) == Self.currentTask }

    func noteFunctionTask() { functionTask.store(Self.currentTask, ordering: .relaxed) }

    /// For the outcome, whose reader logs it.
    var detail: String? { warning.withLock { $0 }.map { "warning: \($0)" } }

    /// Logs why the attempt does not end, unless it has said so before.
    func warn(_ text: String) {
        let isFirst = warning.withLock { exchange(&$0, with: text) == nil }
        if isFirst { Logger(label: "isthmus").warning("\(text)") }
    }

    func take() {
        taken.store(true, ordering: .releasing)
        done.signal()
    }

    /// Safe, because the reference to the task does not leave the closure.
    private static var currentTask: Int { unsafe withUnsafeCurrentTask { unsafe $0?.hashValue ?? 1 } }
}
