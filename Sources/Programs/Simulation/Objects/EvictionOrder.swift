import TaskModel

/// Checks in which order the store of a worker makes room. It knows the store's notices, and what the worker
/// and other stores have asked for.
struct EvictionOrder {
    /// Times are numbers of the store's turns.
    private struct Copy {
        var isKept: Bool
        /// Its last use was not before the first of these, and not after the second.
        var usedSince: Int
        var usedUntil: Int
    }

    private var copies: [ObjectID: Copy] = [:]
    private var turn = 0
    /// What was in memory when the turn began.
    private var before: [ObjectID: Copy] = [:]

    mutating func stored(_ id: ObjectID, isKept: Bool) {
        copies[id] = Copy(isKept: isKept, usedSince: turn, usedUntil: turn)
    }

    mutating func dropped(_ id: ObjectID) { copies[id] = nil }

    mutating func used(_ id: ObjectID) { copies[id]?.usedSince = turn }

    /// An attempt or a transfer has wanted the object until now, whether or not it got it.
    mutating func wanted(_ id: ObjectID) { copies[id]?.usedUntil = turn }

    mutating func beginTurn(isInMemory: (ObjectID) -> Bool) { before = copies.filter { isInMemory($0.key) } }

    /// Call it after the notices of the turn. Returns the promise that the store has broken, if any.
    mutating func endTurn(isInMemory: (ObjectID) -> Bool, isFreed: (ObjectID) -> Bool) -> String? {
        defer { turn += 1 }
        let evicted = before.filter { !isInMemory($0.key) && !isFreed($0.key) }
        let idle = copies.values.filter { !$0.isKept && $0.usedUntil < turn }
        guard let oldest = idle.map(\.usedUntil).min() else { return nil }
        if evicted.keys.contains(where: { copies[$0]?.isKept == true }) {
            return "a store evicts an object that it keeps before a copy that another store keeps"
        }
        if evicted.values.contains(where: { !$0.isKept && $0.usedSince > oldest }) {
            return "a store drops a copy that was used later than one that stays"
        }
        return nil
    }
}
