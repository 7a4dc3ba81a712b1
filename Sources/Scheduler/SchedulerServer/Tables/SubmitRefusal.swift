import SchedulerCore
import TaskModel
import Wire

/// Why a submission is refused. `message` completes "task … was refused: ".
struct SubmitRefusal: Error, Hashable, Sendable {
    let reason: OutcomeReason
    let message: String
    /// Why a dependency was refused, if that is the reason.
    var cause: FirstCause?
    var code: OutcomeCode?
}

extension SubmitRefusal {
    init(lacking bytes: Int) {
        reason = .limitExceeded
        message =
            "the scheduler has no memory for \(bytes) bytes of its arguments; start it with more "
            + "(ulimit -v, ulimit -n, a cgroup), or send less"
    }

    init(_ refusal: Admission.Refusal, _ task: TaskID) {
        reason = refusal == .unservable ? .unservable : .limitExceeded
        switch refusal {
        case .unservable:
            message = "no worker can run it, and none is expected that could"
        case .sessionTasks(let limit):
            message = "its session has \(limit) unfinished tasks, which is the limit; wait for some of them"
        case .tasks:
            message =
                "the scheduler holds as many tasks as it can; wait, and release results that are not needed"
        case .dependencies:
            message = "it depends on more than \(Limits.dependenciesPerTaskMax) tasks"
        case .unknownDependency(let sequence):
            message =
                "it depends on task \(TaskID(session: task.session, sequence: sequence)), which was never "
                + "accepted or was released; keep the future until what depends on it is submitted"
        }
    }
}

extension WireError {
    /// The error for an invalid sequence number.
    init(_ misnumbering: Admission.Misnumbering, _ sequence: UInt64) {
        switch misnumbering {
        case .gap(let expected): self.init("task \(sequence) was submitted where \(expected) was next")
        case .reserved: self.init("\(sequence) cannot number a task")
        }
    }
}
