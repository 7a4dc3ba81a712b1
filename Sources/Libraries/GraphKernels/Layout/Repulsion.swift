// The repulsion between all nodes, in a time of n log n (Barnes and Hut, 1986). Nodes that lie close together
// form a leaf, and share one walk through the tree: it lists the near nodes and the far cells, and a loop
// without branches then adds their forces, four at a time.

/// A position in a layout, or a force.
package typealias PlaneVector = SIMD2<Double>

extension SIMD2<Double> {
    @inline(__always)
    var squaredLength: Double { x * x + y * y }
}

/// A binary tree of boxes over the nodes of a layout.
struct ChargeTree {
    private static var leafNodesMax: Int { Targets.Column.count }
    /// A cell counts as one charge if its squared diagonal is below this times its squared distance.
    private static var opening: Double { 1.5 }
    /// Keeps the force finite between nodes that are closer than 1e-5. Edges have a length near 1.
    private static var softening: Float { 1e-20 }

    /// The cells are in preorder, so the first child of a cell follows it.
    private struct Cell {
        var centre = PlaneVector.zero
        var charge = 0.0
        var low = PlaneVector.zero
        var high = PlaneVector.zero
        /// Its nodes, as a range of `bodies`.
        let first: Int32
        let end: Int32
        /// The first cell that is not inside it.
        var next: Int32 = 0
    }

    private struct Body {
        var place = PlaneVector.zero
        let charge: Double
        let node: Int
    }

    /// What acts on a leaf. The place is relative to its centre, so single precision is enough.
    private struct Source {
        let x: Float
        let y: Float
        let charge: Float

        init(_ place: PlaneVector = .zero, _ charge: Double = 0) {
            (x, y, self.charge) = (Float(place.x), Float(place.y), Float(charge))
        }
    }

    /// The nodes of one leaf, in the form that the compiler turns into vector instructions.
    private struct Targets {
        /// Larger leaves save walks, and cost exact forces. The size is a power of two.
        typealias Column = InlineArray<32, Float>

        var x = Column(repeating: 0)
        var y = Column(repeating: 0)
        var pushX = Column(repeating: 0)
        var pushY = Column(repeating: 0)
        var change = Column(repeating: 0)
    }

    private var cells: [Cell] = []
    private var bodies: [Body]

    init(charges: [Double]) {
        bodies = charges.indices.map { Body(charge: charges[$0], node: $0) }
    }

    /// Follows the nodes. Without `regroup`, they stay in their cells: that is as exact, but cells grow.
    mutating func update(_ places: [PlaneVector], regroup: Bool) {
        for index in bodies.indices { bodies[index].place = places[bodies[index].node] }
        if regroup { group() }
        for index in cells.indices.reversed() {
            var cell = cells[index]
            var moment = PlaneVector.zero
            if cell.next == index + 1 {
                (cell.low, cell.high) = box(Int(cell.first)..<Int(cell.end))
                cell.charge = 0
                for body in bodies[Int(cell.first)..<Int(cell.end)] {
                    moment += body.place * body.charge
                    cell.charge += body.charge
                }
            } else {
                let (left, right) = (cells[index + 1], cells[Int(cells[index + 1].next)])
                (cell.low, cell.high) = (lesser(left.low, right.low), greater(left.high, right.high))
                moment = left.centre * left.charge + right.centre * right.charge
                cell.charge = left.charge + right.charge
            }
            cell.centre = moment / cell.charge
            cells[index] = cell
        }
    }

    private func box(_ range: Range<Int>) -> (low: PlaneVector, high: PlaneVector) {
        var (low, high) = (bodies[range.lowerBound].place, bodies[range.lowerBound].place)
        for index in range {
            (low, high) = (lesser(low, bodies[index].place), greater(high, bodies[index].place))
        }
        return (low, high)
    }

    /// Halves each box across its longer side.
    private mutating func group() {
        cells.removeAll(keepingCapacity: true)
        var open = [bodies.indices]
        while let range = open.popLast() {
            cells.append(Cell(first: Int32(range.lowerBound), end: Int32(range.upperBound)))
            guard range.count > Self.leafNodesMax else { continue }
            let (low, high) = box(range)
            let axis = high.x - low.x >= high.y - low.y ? 0 : 1
            let middle = (low[axis] + high[axis]) / 2
            var cut = bodies[range].partition { $0.place[axis] > middle }
            if cut == range.lowerBound || cut == range.upperBound { cut = range.lowerBound + range.count / 2 }
            open.append(cut..<range.upperBound)
            open.append(range.lowerBound..<cut)
        }
        for index in cells.indices.reversed() {
            let isLeaf = cells[index].end - cells[index].first <= Self.leafNodesMax
            cells[index].next = isLeaf ? Int32(index + 1) : cells[Int(cells[index + 1].next)].next
        }
    }

    /// Finds the force of all other nodes on each.
    func repel(into pushes: inout NodeForces, watch: inout Watch) throws(KernelError) {
        var room = [Source](repeating: Source(), count: bodies.count)
        for index in cells.indices where cells[index].next == index + 1 {
            let leaf = cells[index]
            let members = bodies.span.extracting(Int(leaf.first)..<Int(leaf.end))
            var targets = Targets()
            for lane in members.indices {
                let place = members[lane].place - leaf.centre
                (targets.x[lane], targets.y[lane]) = (Float(place.x), Float(place.y))
            }
            let count = list(for: leaf, in: &room)
            Self.push(&targets, count: members.count, from: room.span.extracting(first: count))
            for lane in members.indices {
                let body = members[lane]
                let push = PlaneVector(Double(targets.pushX[lane]), Double(targets.pushY[lane]))
                pushes.force[body.node] = push * body.charge
                pushes.stiffness[body.node] = 2 * Double(targets.change[lane]) * body.charge
            }
            try watch.worked(count * members.count)
        }
    }

    /// A source pushes with its charge, divided by the square of its distance.
    @inline(never)
    private static func push(_ targets: inout Targets, count: Int, from sources: Span<Source>) {
        // A multiple of 4 that is visibly within the columns, so the loop has no checks and no remainder.
        let lanes = (((count &- 1) | 3) & (Targets.Column.count - 1)) &+ 1
        for index in sources.indices {
            let source = sources[index]
            for lane in 0..<lanes {
                let (x, y) = (targets.x[lane] - source.x, targets.y[lane] - source.y)
                let squared = x * x + y * y
                // This form is 0 for the node itself, which is among the sources.
                let push = source.charge * squared.squareRoot() / (squared * squared + softening)
                targets.pushX[lane] += x * push
                targets.pushY[lane] += y * push
                targets.change[lane] += push
            }
        }
    }

    /// Lists what acts on a leaf, and returns how many sources that is. `room` has one for each node.
    private func list(for leaf: Cell, in room: inout [Source]) -> Int {
        let (cells, bodies) = (cells.span, bodies.span)
        var listed = room.mutableSpan
        var (index, count) = (0, 0)
        while index < cells.count {
            let cell = cells[index]
            let gap = greater(greater(leaf.low - cell.centre, cell.centre - leaf.high), .zero)
            if (cell.high - cell.low).squaredLength < Self.opening * gap.squaredLength {
                listed[count] = Source(cell.centre - leaf.centre, cell.charge)
                count &+= 1
                index = Int(cell.next)
                continue
            }
            index &+= 1
            guard cell.next == index else { continue }
            for near in Int(cell.first)..<Int(cell.end) {
                listed[count] = Source(bodies[near].place - leaf.centre, bodies[near].charge)
                count &+= 1
            }
        }
        return count
    }
}

// The pointwise functions of the standard library also handle NaN, which makes them several times slower.

@inline(__always)
private func lesser(_ a: PlaneVector, _ b: PlaneVector) -> PlaneVector {
    PlaneVector(a.x < b.x ? a.x : b.x, a.y < b.y ? a.y : b.y)
}

@inline(__always)
private func greater(_ a: PlaneVector, _ b: PlaneVector) -> PlaneVector {
    PlaneVector(a.x > b.x ? a.x : b.x, a.y > b.y ? a.y : b.y)
}
