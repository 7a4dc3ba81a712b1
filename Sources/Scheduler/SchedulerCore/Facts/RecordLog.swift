// The records that were passed to the store but are not confirmed yet, in a ring buffer in the order of
// their numbers.
//
// Everything that has to wait for durability (an acceptance, the delivery of an outcome, the dispatch of a
// task that is not idempotent) waits here. If the task of a record no longer exists, the record is skipped.

/// A record that is being written to the store.
struct PendingRecord: BitwiseCopyable {
    var entry: Action.Entry
    /// The attempt that waits to be dispatched.
    var attempt: UInt32
}

struct RecordLog: ~Copyable {
    /// Whether the store can return its facts. If not, facts are not written, to save time.
    let keepsFacts: Bool
    private var ring: [PendingRecord] = []
    /// The facts of the records, at the same positions; empty if facts are not kept.
    private var facts: [Fact] = []
    private var head = 0
    private(set) var count = 0
    /// The number of the oldest unconfirmed record. Numbers start at 1.
    private(set) var firstNumber: UInt64 = 1

    init(keepsFacts: Bool) { self.keepsFacts = keepsFacts }

    /// Appends a record and returns its number.
    mutating func append(_ entry: Action.Entry, attempt: UInt32 = 0) -> UInt64 {
        if count == ring.count { grow() }
        ring[(head + count) & (ring.count - 1)] = PendingRecord(entry: entry, attempt: attempt)
        count += 1
        return firstNumber + UInt64(count) - 1
    }

    /// Sets the fact of the last record.
    mutating func write(_ fact: Fact) { facts[(head + count - 1) & (ring.count - 1)] = fact }

    func fact(_ number: UInt64) -> Fact {
        precondition(keepsFacts, "the scheduler was made for a store that keeps facts")
        precondition(
            number >= firstNumber && number - firstNumber < UInt64(count),
            "a fact is known until it is confirmed")
        return facts[(head + Int(number - firstNumber)) & (ring.count - 1)]
    }

    /// Removes the oldest record, if this number confirms it.
    mutating func popFirst(upTo number: UInt64) -> PendingRecord? {
        guard count > 0, firstNumber <= number else { return nil }
        let pending = ring[head]
        head = (head + 1) & (ring.count - 1)
        count -= 1
        firstNumber += 1
        return pending
    }

    private mutating func grow() {
        let size = max(64, ring.count * 2)
        let none = PendingRecord(entry: .restarted, attempt: 0)
        ring = Self.enlarged(ring, from: head, to: size, none)
        if keepsFacts { facts = Self.enlarged(facts, from: head, to: size, .restarted) }
        head = 0
    }

    private static func enlarged<Element>(
        _ full: [Element], from head: Int, to size: Int, _ none: Element
    ) -> [Element] {
        var larger: [Element] = []
        larger.reserveCapacity(size)
        for offset in full.indices { larger.append(full[(head + offset) & (full.count - 1)]) }
        while larger.count < size { larger.append(none) }
        return larger
    }
}
