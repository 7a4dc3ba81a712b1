// The dependencies between tasks, with one edge for each dependency of an unended task. The edges are stored
// in a pool with a free list.
//
// Each edge is in two lists. The list of the producer is doubly linked, because a consumer that ends removes
// its edges from the middle. A producer keeps its value while it has consumers. The list of the consumer is
// singly linked, in the order in which its dependencies were named, which is also the order in which values
// are sent. All edges between the same consumer and producer are adjacent in the producer's list, because
// they are added together.

import TaskModel

typealias EdgeRow = Row<Edge>

struct Edge: BitwiseCopyable {
    var producer: TaskRow
    var consumer: TaskRow
    var nextOfProducer: EdgeRow
    var previousOfProducer: EdgeRow
    /// The next dependency of the same consumer. For unused edges, the free list.
    var nextOfConsumer: EdgeRow
}

struct EdgeTable: ~Copyable {
    private(set) var edges: [Edge] = []
    private var free = EdgeRow.none
    private(set) var used = 0

    subscript(row: EdgeRow) -> Edge {
        @inline(__always) get { edges[row] }
        @inline(__always) _modify { yield &edges[row] }
    }

    /// Adds an edge at the front of both lists. The dependencies of a consumer must therefore be added from
    /// the last to the first.
    mutating func add(from producer: TaskRow, to consumer: TaskRow, in tasks: inout TaskTable) {
        let edge = Edge(
            producer: producer, consumer: consumer, nextOfProducer: tasks[producer].consumers,
            previousOfProducer: .none, nextOfConsumer: tasks[consumer].producers)
        let row: EdgeRow
        if free != .none {
            row = free
            free = self[row].nextOfConsumer
            self[row] = edge
        } else {
            row = EdgeRow(edges.count)
            edges.append(edge)
        }
        if edge.nextOfProducer != .none { self[edge.nextOfProducer].previousOfProducer = row }
        tasks[producer].consumers = row
        tasks[consumer].producers = row
        used += 1
    }

    /// Removes the first dependency of the consumer. Returns its producer, or none if there was no
    /// dependency.
    mutating func removeFirst(of consumer: TaskRow, in tasks: inout TaskTable) -> TaskRow {
        let row = tasks[consumer].producers
        guard row != .none else { return .none }
        let edge = self[row]
        tasks[consumer].producers = edge.nextOfConsumer
        if edge.previousOfProducer == .none {
            tasks[edge.producer].consumers = edge.nextOfProducer
        } else {
            self[edge.previousOfProducer].nextOfProducer = edge.nextOfProducer
        }
        if edge.nextOfProducer != .none {
            self[edge.nextOfProducer].previousOfProducer = edge.previousOfProducer
        }
        self[row].nextOfConsumer = free
        self[row].consumer = .none
        free = row
        used -= 1
        return edge.producer
    }

    /// The next edge that belongs to another consumer.
    func nextConsumer(after row: EdgeRow) -> EdgeRow {
        let consumer = self[row].consumer
        var next = self[row].nextOfProducer
        while next != .none, self[next].consumer == consumer { next = self[next].nextOfProducer }
        return next
    }
}
