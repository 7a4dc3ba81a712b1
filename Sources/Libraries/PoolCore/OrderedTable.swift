// Values in order, of which any can be removed by its id in constant time. The list of ids keeps those of
// removed values until they reach one of its ends, or make up most of it.

struct OrderedTable<Value: Sendable>: Sendable {
    private var byID: [Int: Value] = [:]
    private var order: ArraySlice<Int> = []

    var count: Int { byID.count }
    var first: Value? { order.first.flatMap { byID[$0] } }
    var last: Value? { order.last.flatMap { byID[$0] } }

    subscript(id: Int) -> Value? { byID[id] }

    func prefix(_ count: Int) -> [Value] {
        var found: [Value] = []
        for id in order {
            if found.count >= count { break }
            if let value = byID[id] { found.append(value) }
        }
        return found
    }

    /// A value that has this id already keeps its place.
    mutating func append(_ value: Value, id: Int) {
        if byID.updateValue(value, forKey: id) == nil { order.append(id) }
    }

    mutating func prepend(_ value: Value, id: Int) {
        order.removeAll { $0 == id }
        order.insert(id, at: order.startIndex)
        byID[id] = value
    }

    mutating func remove(_ id: Int) {
        guard byID.removeValue(forKey: id) != nil else { return }
        while let first = order.first, byID[first] == nil { order.removeFirst() }
        while let last = order.last, byID[last] == nil { order.removeLast() }
        // A slice keeps its whole array.
        if order.endIndex > 2 * count + 32 { order = Array(order.filter { [byID] in byID[$0] != nil })[...] }
    }
}
