/// One kind of force on each node.
struct NodeForces {
    var force: [PlaneVector]
    /// How fast the force changes when the node moves. A step is the force divided by that, so hubs and
    /// crowded nodes do not overshoot.
    var stiffness: [Double]

    init(count: Int) {
        force = Array(repeating: .zero, count: count)
        stiffness = Array(repeating: 0, count: count)
    }
}

/// A connected graph as forces: edges pull their ends together, and all nodes repel each other.
struct Springs {
    /// The pull towards the centre, as a share of that of the edges. It keeps loose branches in the picture.
    private static var gravityShare: Double { 0.5 }
    /// The share of a step that the next one repeats. It lets whole regions move, and not only single nodes.
    private static var momentum: Double { 0.87 }
    /// Below this squared length, an edge pulls in proportion to its length.
    private static var shortSquared: Double { 0.1 }
    /// Nodes move little in so many rounds, so they can stay in their cells.
    private static var roundsPerTree: Int { 4 }

    /// Both directions of each edge, with its strength above 0. There are no loops, and rows are not sorted.
    var edges: CsrArrays
    /// How strongly each node repels.
    var charges: [Double]

    var count: Int { charges.count }

    /// Moves the nodes towards a balance of the forces. Returns the energy that is left, in a form that does
    /// not depend on the size of the layout.
    func relax(_ places: inout [PlaneVector], rounds: Int, watch: inout Watch) throws(KernelError) -> Double {
        var energy = Double.infinity
        var tree = ChargeTree(charges: charges)
        var velocities = [PlaneVector](repeating: .zero, count: count)
        var (pushes, pulls) = (NodeForces(count: count), NodeForces(count: count))
        for round in 0..<rounds {
            tree.update(places, regroup: round % Self.roundsPerTree == 0)
            try tree.repel(into: &pushes, watch: &watch)
            try attract(places, into: &pulls, watch: &watch)
            let centre = places.reduce(.zero, +) / Double(count)
            var (inward, outward, spread) = (0.0, 0.0, 0.0)
            for node in 0..<count {
                let way = places[node] - centre
                inward -= (way * pulls.force[node]).sum()
                outward += (way * pushes.force[node]).sum()
                spread += way.squaredLength * charges[node]
            }
            guard inward > 0, outward > 0 else { break }
            energy = inward * outward * outward.squareRoot()
            // With these factors, the layout as a whole neither grows nor shrinks. Finding its size by
            // steps would take most of the rounds.
            let repulsion = (1 + Self.gravityShare) * inward / outward
            let gravity = Self.gravityShare * inward / spread
            // In the second half the steps shrink, and the nodes come to rest.
            let pace = min(1, 2 * Double(rounds - round) / Double(rounds))
            let momentum = Self.momentum * min(1, 0.5 + 1.5 * pace)
            for node in 0..<count {
                let weight = gravity * charges[node]
                let own = pulls.force[node] + repulsion * pushes.force[node]
                let force = own + weight * (centre - places[node])
                let stiffness = pulls.stiffness[node] + repulsion * pushes.stiffness[node] + weight
                velocities[node] = momentum * velocities[node] + force * (pace / stiffness)
                places[node] += velocities[node]
            }
            try watch.finished()
        }
        return energy
    }

    /// A long edge pulls with the root of its length. If it pulled harder, the few edges between communities
    /// would drag these into each other.
    private func attract(
        _ places: [PlaneVector], into pulls: inout NodeForces, watch: inout Watch
    ) throws(KernelError) {
        let (graph, places) = (edges.view, places.span)
        for node in 0..<count {
            let (neighbours, strengths) = (graph.neighbours(node), graph.weights.extracting(graph.row(node)))
            var (force, sum) = (PlaneVector.zero, 0.0)
            for index in neighbours.indices {
                let way = places[Int(neighbours[index])] - places[node]
                let root = Float(way.squaredLength + Self.shortSquared).squareRoot().squareRoot()
                let pull = strengths[index] / Double(root)
                force += way * pull
                sum += pull
            }
            (pulls.force[node], pulls.stiffness[node]) = (force, sum)
            try watch.worked(neighbours.count)
        }
    }

    /// The mean length of the edges.
    func meanLength(_ places: [PlaneVector]) -> Double {
        var sum = 0.0
        for node in 0..<count {
            for position in edges.view.row(node) {
                sum += (places[Int(edges.targets[position])] - places[node]).squaredLength.squareRoot()
            }
        }
        return sum / Double(edges.targets.count)
    }
}
