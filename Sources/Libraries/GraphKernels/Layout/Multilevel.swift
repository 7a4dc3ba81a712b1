// A multilevel force-directed layout (Walshaw, 2003; Hu, 2005). It uses only the four basic operations and
// square roots, whose results do not depend on the processor.

/// A position for each node of an undirected graph without negative weights. Loops are ignored.
///
/// Each component is laid out by itself, in a disc whose area grows with its nodes. Progress is in rounds.
package func forceLayout(_ graph: Csr, seed: Int, watch: inout Watch) throws(KernelError) -> [PlaneVector] {
    var chance = Chance(seed: seed)
    var places = [PlaneVector](repeating: .zero, count: graph.nodeCount)
    var numbers = [Int32](repeating: -1, count: graph.nodeCount)
    var components = numbers
    var radii: [Double] = []
    let scale = WeightScale(of: graph)
    for root in 0..<graph.nodeCount where numbers[root] < 0 {
        let (members, springs) = try component(
            of: root, in: graph, scale: scale, numbers: &numbers, watch: &watch)
        let radius = Double(members.count - 1).squareRoot()
        if members.count > 1 {
            let found = fitted(try springs.layout(chance: &chance, watch: &watch), radius: radius)
            for (member, place) in zip(members, found) { places[Int(member)] = place }
        }
        for member in members { components[Int(member)] = Int32(radii.count) }
        radii.append(radius + componentMargin)
    }
    let centres = try packDiscs(radii, watch: &watch)
    for node in places.indices { places[node] += centres[Int(components[node])] }
    return places
}

/// The free border of a component. With it, a single node has about as much room as one among others.
private let componentMargin = 1.0

/// Turns weights into the strengths of springs.
private struct WeightScale {
    /// A spring is at most this many times weaker or stronger than the typical one. Beyond that, weak edges
    /// would take all the room, and strong ones would hide their ends behind each other.
    private static var ratioMax: Double { 30 }
    /// So many weights are enough to estimate their median.
    private static var samplesMax: Int { 1 << 12 }

    private let typical: Double

    init(of graph: Csr) {
        var sample: [Double] = []
        let step = graph.weights.count / Self.samplesMax + 1
        for position in stride(from: 0, to: graph.weights.count, by: step) where graph.weights[position] > 0 {
            sample.append(graph.weights[position])
        }
        // The sum of two opposite edges may be infinite.
        typical = sample.isEmpty ? 1 : min(sample.sorted()[sample.count / 2], .greatestFiniteMagnitude)
    }

    func strength(of weight: Double) -> Double {
        min(max(weight / typical, 1 / Self.ratioMax), Self.ratioMax)
    }
}

/// The nodes that `root` reaches, and their springs. `numbers` gets the place of each among them.
///
/// They are in breadth-first order, so neighbours tend to be close in memory.
private func component(
    of root: Int, in graph: Csr, scale: WeightScale, numbers: inout [Int32], watch: inout Watch
) throws(KernelError) -> (members: [Int32], springs: Springs) {
    var members = [Int32(root)]
    var springs = Springs(edges: CsrArrays(offsets: [0], targets: []), charges: [])
    numbers[root] = 0
    while springs.count < members.count {
        let node = Int(members[springs.count])
        var total = 0.0
        for position in graph.row(node) where graph.targets[position] != node {
            let other = Int(graph.targets[position])
            if numbers[other] < 0 {
                numbers[other] = Int32(members.count)
                members.append(Int32(other))
            }
            let strength = scale.strength(of: graph.weight(at: position))
            springs.edges.targets.append(numbers[other])
            springs.edges.weights.append(strength)
            total += strength
        }
        springs.edges.offsets.append(Int64(springs.edges.targets.count))
        // Hubs repel more. Otherwise they would all be drawn into the middle.
        springs.charges.append(1 + total)
        try watch.worked(graph.degree(node))
    }
    return (members, springs)
}

extension Springs {
    /// The rounds of the finest level. Half as many keep up to 5 % less of the neighbourhoods.
    private static var roundsOfFinest: Double { 60 }
    /// Coarser levels are cheaper and decide the overall shape, so they get more rounds, up to this many.
    private static var roundsMax: Int { 300 }
    /// A few nodes settle sooner, and a graph may have a million such components.
    private static var roundsPerNodeMax: Int { 10 }
    /// How far two nodes begin from the one that stood for them, in lengths of an edge.
    private static var scatter: Double { 0.08 }
    /// Twists arise on the levels up to this size, and no finer one undoes them. So the best of some tries
    /// is taken: with a single one, every fourth square grid is twisted.
    private static var retriedNodesMax: Int { 100 }
    private static var triesMax: Int { 8 }
    /// A component gets a further try for so many nodes, which keeps the time for each node about the same.
    private static var nodesPerTry: Int { 32 }

    /// The layout of a component that has an edge.
    fileprivate func layout(chance: inout Chance, watch: inout Watch) throws(KernelError) -> [PlaneVector] {
        try layout(finest: count, mayRetry: true, chance: &chance, watch: &watch).places
    }

    /// Begins from the layout of a coarser graph. `finest` is the size of the last level.
    private func layout(
        finest: Int, mayRetry: Bool, chance: inout Chance, watch: inout Watch
    ) throws(KernelError) -> (places: [PlaneVector], energy: Double) {
        guard count > 2 else { return ([.zero, PlaneVector(1, 0)], 0) }
        if mayRetry, count <= Self.retriedNodesMax {
            var best = try layout(finest: count, mayRetry: false, chance: &chance, watch: &watch)
            for _ in 1..<min(Self.triesMax, finest / Self.nodesPerTry + 1) {
                let next = try layout(finest: count, mayRetry: false, chance: &chance, watch: &watch)
                if next.energy < best.energy { best = next }
            }
            return best
        }
        let (coarse, parents) = try coarsened(chance: &chance, watch: &watch)
        let (rough, _) = try coarse.layout(finest: finest, mayRetry: mayRetry, chance: &chance, watch: &watch)
        let length = coarse.meanLength(rough)
        var places = parents.map { rough[Int($0)] / length + chance.offset() * Self.scatter }
        let wanted = Self.roundsOfFinest * (Double(finest) / Double(count)).squareRoot()
        let rounds = min(Int(wanted), Self.roundsMax, Self.roundsPerNodeMax * count)
        let energy = try relax(&places, rounds: rounds, watch: &watch)
        return (places, energy)
    }
}

extension Chance {
    /// A point in the square from -1 to 1.
    fileprivate mutating func offset() -> PlaneVector {
        let steps = 1 << 40
        return PlaneVector(Double(below(2 * steps)), Double(below(2 * steps))) / Double(steps) - 1
    }
}

/// Turns a layout so that it is wider than high, as screens are, and fits it into a disc around the origin.
private func fitted(_ places: [PlaneVector], radius: Double) -> [PlaneVector] {
    let mean = places.reduce(.zero, +) / Double(places.count)
    // As complex numbers, the principal axis is the root of the sum of the squares.
    var squares = PlaneVector.zero
    for place in places {
        let way = place - mean
        squares += PlaneVector(way.x * way.x - way.y * way.y, 2 * way.x * way.y)
    }
    let halfway = squares + PlaneVector(squares.squaredLength.squareRoot(), 0)
    let axis = halfway.squaredLength > 0 ? halfway / halfway.squaredLength.squareRoot() : PlaneVector(0, 1)
    let turned = places.map { ($0 - mean).turned(by: PlaneVector(axis.x, -axis.y)) }
    let middle = (turned.reduce(turned[0], pointwiseMin) + turned.reduce(turned[0], pointwiseMax)) / 2
    let reach = turned.reduce(0) { max($0, ($1 - middle).squaredLength) }.squareRoot()
    return turned.map { ($0 - middle) * (reach > 0 ? radius / reach : 0) }
}
