/// A value for each node, in the ascending order of the ids.
public struct NodeValues<ID: NodeID, Value: Sendable>: RandomAccessCollection, Sendable {
    private let nodes: NodeIDs<ID>
    /// The values, in the order of `ids`.
    public let values: [Value]

    init(_ nodes: NodeIDs<ID>, _ values: [Value]) {
        self.nodes = nodes
        self.values = values
    }

    /// The ids of the nodes.
    public var ids: [ID] { nodes.all }
    /// Always 0.
    public var startIndex: Int { 0 }
    /// The number of nodes.
    public var endIndex: Int { values.count }

    /// The node at a position, with its value.
    public subscript(position: Int) -> (id: ID, value: Value) { (nodes.all[position], values[position]) }

    /// The value of a node; nil if it has none.
    public subscript(id id: ID) -> Value? { nodes.find(id).map { values[$0] } }
}

extension NodeValues where Value: Comparable {
    /// The nodes with the greatest values, greatest first. The smaller id wins a tie.
    public func top(_ count: Int = 10) -> [(id: ID, value: Value)] {
        let order = values.indices.sorted { values[$0] == values[$1] ? $0 < $1 : values[$0] > values[$1] }
        return order.prefix(Swift.max(count, 0)).map { self[$0] }
    }
}
