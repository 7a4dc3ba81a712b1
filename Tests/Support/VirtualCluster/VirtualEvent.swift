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

/// A binary heap with the smallest element first.
struct Heap<Element: Comparable> {
    private var elements: [Element] = []

    var first: Element? { elements.first }

    mutating func push(_ element: Element) {
        elements.append(element)
        var child = elements.count - 1
        while child > 0, elements[child] < elements[(child - 1) / 2] {
            elements.swapAt(child, (child - 1) / 2)
            child = (child - 1) / 2
        }
    }

    mutating func popFirst() -> Element? {
        guard let least = elements.first, let last = elements.popLast() else { return nil }
        guard !elements.isEmpty else { return least }
        elements[0] = last
        var parent = 0
        while true {
            var next = parent
            for child in [2 * parent + 1, 2 * parent + 2]
            where child < elements.count && elements[child] < elements[next] {
                next = child
            }
            if next == parent { return least }
            elements.swapAt(parent, next)
            parent = next
        }
    }
}
