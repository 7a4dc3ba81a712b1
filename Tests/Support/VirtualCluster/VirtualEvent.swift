import TaskModel

/// Something that happens to an attempt at a worker, or to a message about it.
struct VirtualEvent: Comparable {
    enum Kind {
        /// It reaches the worker.
        case arrived
        case ended
        /// The worker is asked to return it.
        case asked
        /// The worker is told that nobody needs its value any more.
        case dropped
        /// The worker's store has received a copy of an object.
        case fetched(ObjectID)
        /// The scheduler hears from the worker's store.
        case noticed(StoreNotice)
        /// The scheduler learns about it.
        case started, returned, reported(isHeld: Bool)
    }

    let at: Instant
    let number: UInt64
    let kind: Kind
    let attempt: VirtualAttempt
    let worker: Int

    static func < (left: Self, right: Self) -> Bool { (left.at, left.number) < (right.at, right.number) }
    static func == (left: Self, right: Self) -> Bool { left.number == right.number }
}
