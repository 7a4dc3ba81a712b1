package import TaskModel

/// The store of a scheduler without durability. It leads at once, and confirms commits without keeping them.
package final class MemoryStore: CommitStore {
    package let durability = Durability.none
    package let lease: Interval? = nil
    package let pollDescriptor: Int32? = nil
    package let wantsSnapshot = false

    private var leads = false
    private var appended: UInt64 = 0
    private var confirmed: UInt64 = 0

    package init() {}

    package func next(now: Instant) -> StateEvent? {
        guard leads else {
            leads = true
            return .leads(Epoch(1))
        }
        guard confirmed < appended else { return nil }
        confirmed = appended
        return .written(confirmed)
    }

    package func append(_ commit: [UInt8]) { appended += 1 }
    package func replace(with snapshot: [[UInt8]]) {}
    package func close() {}
}
