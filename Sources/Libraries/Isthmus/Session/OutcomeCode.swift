import TaskModel
import Wire

/// Tells apart outcomes that have the same reason, so that nothing depends on the wording of their detail.
/// These are the codes that this client reads; docs/internals/wire-protocol.md has all.
enum OutcomeCode: String {
    case actorEndedDuringCall = "actor_ended_during_call"
    case executorKilledFromOutside = "executor_killed_from_outside"

    /// Nil if the outcome has no code that this client knows.
    init?(_ reason: OutcomeReason, summary: NeutralValue?, detail: String, task: String) {
        let code = summary?["code"]?.string
        guard let known = code.map(Self.init(rawValue:)) ?? Self.byReleasedWording(reason, detail, task)
        else { return nil }
        self = known
    }

    /// Schedulers and workers of earlier releases send no code, and stored outcomes may have none.
    private static func byReleasedWording(_ reason: OutcomeReason, _ detail: String, _ task: String) -> Self?
    {
        switch reason {
        case .dependencyFailed where detail.hasPrefix("task \(task) may have begun"): .actorEndedDuringCall
        case .executorCrashed where detail.contains("(SIGKILL"): .executorKilledFromOutside
        default: nil
        }
    }
}
