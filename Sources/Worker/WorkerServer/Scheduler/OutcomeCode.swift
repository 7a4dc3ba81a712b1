import TaskModel
import Wire

/// Tells apart outcomes that have the same reason, so that nobody depends on the wording of their detail.
/// These are the codes that a worker writes; docs/internals/wire-protocol.md has all.
enum OutcomeCode: String {
    case executorDied = "executor_died"
    case executorKilledFromOutside = "executor_killed_from_outside"
    case packagesNotInstalled = "packages_not_installed"
    case noMemoryForArguments = "no_memory_for_arguments"

    /// The summary of an outcome with this code.
    var part: (kind: OutcomePart, bytes: [UInt8]) {
        let summary = NeutralValue.map([NeutralPair(.string("code"), .string(rawValue))])
        do throws(NeutralError) {
            return (.exceptionSummary, try summary.encoded())
        } catch {
            preconditionFailure("two texts cannot be written: \(error)")
        }
    }
}
