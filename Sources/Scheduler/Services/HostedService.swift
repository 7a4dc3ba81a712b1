// A service is a state machine beside the scheduler. It has two kinds of state:
//
//   - What lasts changes only in `apply`. The leader applies a change by recording it with the host, and a
//     standby when it reads the change from the store. So both run the same code.
//   - Calls that wait exist only at the leader. Their clients repeat them after a failover.
//
// A service does no IO and reads no clock. All its methods run on the thread of the scheduler's loop.
// docs/internals/services.md says what the host guarantees.

package import TaskModel
package import Wire

/// A point in time since 1970, or a duration. Stored times have to mean the same to the next scheduler.
package typealias Microseconds = Int64

package protocol HostedService: AnyObject {
    /// How calls and stored changes name it.
    var name: String { get }
    /// How much memory its lasting state takes.
    var bytes: Int { get }
    /// The part of that which it gives up in `decide` if the services keep too much.
    var spareBytes: Int { get }
    /// The jobs that it has not closed.
    var jobs: [Job] { get }
    /// Those jobs, and the definitions from which it may make others. Their code is kept.
    var functions: [Job] { get }
    /// When `decide` has something to do without further input.
    var wakeUp: Microseconds { get }

    /// Answers the call, or keeps it for later. Throw before recording anything.
    func call(_ call: Call, _ host: ServiceHost) throws(ServiceFailure)
    /// Whether the reply in a receipt is still true. If it is not, the repeated call is taken as a new one.
    func stands(_ reply: NeutralValue, to verb: String) -> Bool
    /// Whether the answer to this verb waits for the tasks that are recalled; see `Recalls.swift`.
    func recallsTasks(_ verb: String) -> Bool
    /// What holds up a call that its caller has stopped waiting for. The caller's timeout names it.
    func whyUnanswered(_ call: Call, _ host: ServiceHost) -> String?
    /// A call that was kept has more credit, or is no longer open.
    func changed(_ call: Call, _ host: ServiceHost)
    /// Throws if the change does not fit the state, which only a damaged store can cause.
    func apply(_ change: Change) throws(WireError)
    /// Describes the lasting state as changes, which are applied to a new service.
    func snapshot(_ write: (Change) -> Void)
    /// All stored changes have been applied. Name the owners to `watch`, and `run` unfinished tasks again.
    func leads(_ host: ServiceHost)
    /// Give up what this owner holds. Its calls are closed already.
    func ownerLeft(_ owner: Owner, _ host: ServiceHost)
    /// A task of a job has ended. Its outcome is dropped after the changes that this records.
    func taskEnded(_ task: TaskID, _ end: TaskEnd, _ host: ServiceHost)
    /// Its part in a worker has sent this.
    func take(_ message: [UInt8], from worker: SessionID, _ host: ServiceHost)
    /// What waits for a duration must not wait longer because of this.
    func clockWasSetBack(by step: Microseconds, _ host: ServiceHost)
    /// Called once in each turn, after all input.
    func decide(_ host: ServiceHost)
}

extension HostedService {
    package var spareBytes: Int { 0 }
    package var jobs: [Job] { [] }
    package var functions: [Job] { jobs }
    package var wakeUp: Microseconds { .max }
    package func stands(_ reply: NeutralValue, to verb: String) -> Bool { true }
    package func recallsTasks(_ verb: String) -> Bool { false }
    package func whyUnanswered(_ call: Call, _ host: ServiceHost) -> String? { nil }
    package func leads(_ host: ServiceHost) {}
    package func ownerLeft(_ owner: Owner, _ host: ServiceHost) {}
    package func taskEnded(_ task: TaskID, _ end: TaskEnd, _ host: ServiceHost) {}
    package func take(_ message: [UInt8], from worker: SessionID, _ host: ServiceHost) {}
    package func clockWasSetBack(by step: Microseconds, _ host: ServiceHost) {}
    package func decide(_ host: ServiceHost) {}
}

/// Why a call fails. The message says what to do.
package struct ServiceFailure: Error, Hashable, Sendable {
    package enum Code: String, Sendable {
        case invalid, tooLarge, full, limit, lost, cancelled, denied, unreachable
    }

    package let code: Code
    package let message: String

    package init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    package func reply(to request: UInt64) -> ServiceReply {
        let value = NeutralValue(pairs: ["code": .string(code.rawValue), "message": .string(message)])
        var reply = ServiceReply(request: request, value: value)
        reply.isError = true
        return reply
    }
}

extension Limits {
    /// How often the host looks whether the attempts that hold something have ended.
    package static let ownerCheckInterval = Interval.milliseconds(10)
    /// The names that one listing has, so that it fits into a frame.
    package static let listedNamesMax = 10_000
    /// What a service counts for a name, a holder or a subscriber, beside their texts.
    package static let serviceRowBytes = 512
    /// The jobs of one service. Each takes one of the scheduler's sessions.
    package static let jobsMax = 1_000
}

extension NeutralValue {
    package init(pairs: KeyValuePairs<String, NeutralValue>) {
        self = .map(pairs.map { NeutralPair(.string($0), $1) })
    }
}
