import ObjectStore
import TaskModel
import Wire

struct ClientFunction: Hashable {
    /// All functions have this name, which the Swift executors know.
    static let name = "task"

    /// The number in the protocol; 0 for a task that calls nothing. That of a forgotten function is used
    /// again.
    var number: UInt32 = 0
    /// Tells the definitions with one number apart. It is the start of the digest.
    var identity: UInt64 = 0
    var kind = ExecutorKind.python
}

/// A task as its client knows it. A workload adds what its function does, and what its checker has seen.
class ClientTask {
    let id: TaskID
    var function = ClientFunction()
    var options: [Field] = []
    var isIdempotent = true
    var dependencies: [UInt64] = []
    /// The task that submits this one, if it is one.
    var parent: TaskID?
    /// Its arguments, or what the flags of its submission say.
    var payload = StoredValue(number: 0)
    var flags: UInt8 = 0

    var cancelScope: CancelScope?
    var isReleased = false
    var isWanted = false
    var hasOutcome = false
    /// Whether the client has the value, or knows that there is none.
    var isAnswered = false
    /// Whether the submission has not become a task.
    var isRefused = false
    /// How often an executor has begun with it.
    var starts = 0

    /// The next task of this client, which has to submit it before it makes another one.
    init(of client: Client) { id = TaskID(session: client.session, sequence: client.lastSequence + 1) }

    final var isCancelled: Bool { cancelScope != nil }

    final var allOptions: [Field] { options + (isIdempotent ? [] : [Field("idempotent", .flag(false))]) }

    /// For the story of a run.
    final var optionsText: String {
        (["\(function.kind)"] + allOptions.map { "\($0.name)=\($0.value)" }).joined(separator: " ")
    }

    /// Whether a snapshot may lack its dispatch, because its worker may have returned it.
    var mayLackDispatch: Bool { !isIdempotent }
}
