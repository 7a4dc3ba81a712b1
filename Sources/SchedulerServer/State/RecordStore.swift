package import SchedulerCore
package import Wire
package import ZeroMQ

/// Stores the facts that must survive a restart: accepted tasks, dispatches of tasks that are not
/// idempotent, and committed outcomes. The scheduler's core numbers the facts, and nothing is acknowledged
/// to a peer before the number of its fact has been recorded.
package protocol RecordStore {
    /// Whether a new scheduler can read the records. If not, their content is not needed.
    var isDurable: Bool { get }

    /// Starts to record the fact with this number. Numbers start at 1 and increase by one.
    /// - Parameter record: nil if the store is not durable.
    mutating func record(_ number: UInt64, _ record: StateRecord?)

    /// All facts up to this number are stored safely. It is read once per turn of the loop, after all calls
    /// of `record` in that turn.
    var recordedUpTo: UInt64 { get }
}

/// A fact, and what a new scheduler needs to know about it.
package struct StateRecord {
    package let fact: Fact
    /// The hello of a client whose session was opened.
    package var hello: [Field] = []
    /// Records of the protocol, with their headers. For a submission: the definitions that the client has
    /// sent since the submission before, and then the submission itself. For the end of a task: its outcome.
    package private(set) var records: [UInt8] = []
    package private(set) var recordCount = 0
    package private(set) var attachments: [MessagePart] = []

    package init(_ fact: Fact) { self.fact = fact }

    package mutating func append(_ record: [UInt8], _ attachments: [MessagePart]) {
        records += record
        recordCount += 1
        self.attachments += attachments
    }
}

/// A store without durability: facts are recorded immediately, but are lost when the process ends.
package struct MemoryRecordStore: RecordStore {
    package let isDurable = false
    package private(set) var recordedUpTo: UInt64 = 0

    package init() {}

    package mutating func record(_ number: UInt64, _ record: StateRecord?) {
        precondition(number > recordedUpTo, "facts are recorded in order")
        recordedUpTo = number
    }
}
