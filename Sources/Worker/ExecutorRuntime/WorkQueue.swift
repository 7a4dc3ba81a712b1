internal import TaskModel

/// The work that the runner has not taken yet, in order. Attempts can be removed until the runner takes
/// them.
struct WorkQueue: ~Copyable {
    private var items: [Work?] = []
    private var head = 0
    private var holes = 0

    var isEmpty: Bool { items.count - head - holes == 0 }
    var count: Int { items.count - head - holes }

    mutating func append(_ work: Work) { items.append(work) }

    /// Whether the next item is an attempt.
    var beginsWithAttempt: Bool {
        for index in head..<items.count {
            guard let item = items[index] else { continue }
            if case .attempt = item { return true } else { return false }
        }
        return false
    }

    /// Whether the next item belongs to the same batch as the last one. A removal ends a batch.
    var continuesBatch: Bool { head < items.count && items[head]?.isBatched == true }

    mutating func popFirst() -> Work? {
        while head < items.count {
            let item = items[head]
            items[head] = nil
            head += 1
            if head == items.count {
                items.removeAll(keepingCapacity: true)
                head = 0
            } else if head >= 256, head * 2 >= items.count {
                items.removeSubrange(..<head)
                head = 0
            }
            if let item { return item }
            holes -= 1
        }
        return nil
    }

    /// Removes an attempt. Returns false if it is not in the queue.
    mutating func remove(_ attempt: AttemptID) -> Bool {
        for index in head..<items.count {
            if case .attempt(let waiting)? = items[index], waiting.attempt == attempt {
                items[index] = nil
                holes += 1
                return true
            }
        }
        return false
    }
}
