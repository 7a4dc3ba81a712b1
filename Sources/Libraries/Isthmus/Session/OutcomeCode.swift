/// Tells apart outcomes that have the same reason, so that nothing depends on the wording of their detail.
/// These are the codes that this client reads; docs/internals/wire-protocol.md has all.
enum OutcomeCode: String {
    case actorEndedDuringCall = "actor_ended_during_call"
    case executorKilledFromOutside = "executor_killed_from_outside"
}
