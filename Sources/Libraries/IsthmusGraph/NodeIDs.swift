/// What can name a node: `Int`, `String`, or any other type with an order.
public typealias NodeID = Hashable & Comparable & Sendable

/// The input is not acceptable. Methods of a graph throw this, or `CancellationError`.
public struct GraphError: Error, Hashable, CustomStringConvertible {
    /// What is wrong, where, and what to do.
    public let description: String

    init(_ description: String) { self.description = description }
}

/// Texts are told apart and ordered by their UTF-8 bytes, as in Python. `String` itself would take two
/// spellings of a letter with an accent for one id.
private struct Bytewise: Hashable, Comparable {
    let text: String

    static func == (a: Self, b: Self) -> Bool { a.text.utf8.elementsEqual(b.text.utf8) }
    static func < (a: Self, b: Self) -> Bool { a.text.utf8.lexicographicallyPrecedes(b.text.utf8) }
}

/// The ids of a graph in ascending order. Kernels know a node by its position here.
struct NodeIDs<ID: NodeID>: Sendable {
    let all: [ID]

    /// The distinct ids among `mentions`, and the number of each mention.
    static func numbering(_ mentions: [ID]) throws(GraphError) -> (ids: Self, numbers: [Int32]) {
        // The two usual types get code that is specialised for them.
        if ID.self == Int.self {
            let (ids, numbers) = try number(mentions as! [Int])
            return (Self(all: ids as! [ID]), numbers)
        }
        if ID.self == String.self {
            let (ids, numbers) = try number((mentions as! [String]).map(Bytewise.init))
            return (Self(all: ids.map(\.text) as! [ID]), numbers)
        }
        let (ids, numbers) = try number(mentions)
        return (Self(all: ids), numbers)
    }

    func find(_ id: ID) -> Int? {
        var (low, high) = (0, all.count)
        while low < high {
            let middle = (low + high) / 2
            if Self.precedes(all[middle], id) { low = middle + 1 } else { high = middle }
        }
        return low < all.count && !Self.precedes(id, all[low]) ? low : nil
    }

    func numbers(of ids: some Sequence<ID>) throws -> [Int32] {
        try ids.map { id in
            guard let number = find(id) else {
                throw GraphError("the graph has no node \(String(reflecting: id))")
            }
            return Int32(number)
        }
    }

    /// Only the nodes with these numbers, which are in ascending order.
    func keeping(_ numbers: [Int32]) -> Self { Self(all: numbers.map { all[Int($0)] }) }

    private static func precedes(_ a: ID, _ b: ID) -> Bool {
        ID.self == String.self ? Bytewise(text: a as! String) < Bytewise(text: b as! String) : a < b
    }
}

private func number<Key: Hashable & Comparable>(_ mentions: [Key]) throws(GraphError) -> ([Key], [Int32]) {
    var (arrivals, keys, numbers): ([Key: Int32], [Key], [Int32]) = ([:], [], [])
    numbers.reserveCapacity(mentions.count)
    for key in mentions {
        if let known = arrivals[key] {
            numbers.append(known)
            continue
        }
        guard keys.count < Int32.max else { throw GraphError("a graph can have up to \(Int32.max) nodes") }
        arrivals[key] = Int32(keys.count)
        numbers.append(Int32(keys.count))
        keys.append(key)
    }
    let order = keys.indices.sorted { keys[$0] < keys[$1] }
    var ranks = [Int32](repeating: 0, count: keys.count)
    for (rank, arrival) in order.enumerated() { ranks[arrival] = Int32(rank) }
    return (order.map { keys[$0] }, numbers.map { ranks[Int($0)] })
}
