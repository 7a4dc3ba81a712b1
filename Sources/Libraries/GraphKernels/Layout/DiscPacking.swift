// The components of a layout are discs. The largest lies in the middle, and the others take the first free
// place on rings around it, so small ones fill the gaps between large ones.

/// Discs share their rings with those that are at most this many times larger.
private let sizeClassRatio = 1.2

/// Centres at which discs do not overlap.
func packDiscs(_ radii: [Double], watch: inout Watch) throws(KernelError) -> [PlaneVector] {
    var centres = [PlaneVector](repeating: .zero, count: radii.count)
    let order = radii.indices.sorted { (radii[$0], $1) > (radii[$1], $0) }
    var placed = 1
    while placed < order.count {
        let radius = radii[order[placed]]
        let taken = try Obstacles(order[..<placed].map { (centres[$0], radii[$0]) }, radius, watch: &watch)
        var ring = radii[order[0]] + radius
        while placed < order.count, radii[order[placed]] * sizeClassRatio >= radius {
            let free = try taken.freePlaces(onRing: ring, watch: &watch)
            let fitting = order[placed...].prefix(free.count).prefix { radii[$0] * sizeClassRatio >= radius }
            for (index, disc) in fitting.enumerated() {
                // Only the last ring has places to spare. Many discs are spread over it; few stay together.
                centres[disc] = free[fitting.count > 2 ? index * free.count / fitting.count : index]
            }
            placed += fitting.count
            ring += 2 * radius
        }
    }
    return centres
}

/// The discs that are placed, in a grid that finds those which a new disc of one radius may touch.
private struct Obstacles {
    /// Discs that touch must not count as overlapping through errors of rounding.
    private static var tolerance: Double { 1 - 1e-9 }
    /// Larger cells have more discs to test; with smaller ones, a disc is in more of them.
    private static var radiiPerCell: Double { 8 }

    private let discs: [(centre: PlaneVector, radius: Double)]
    private let radius: Double
    private var cells: [SIMD2<Int>: [Int]] = [:]

    init(
        _ discs: [(centre: PlaneVector, radius: Double)], _ radius: Double, watch: inout Watch
    ) throws(KernelError) {
        (self.discs, self.radius) = (discs, radius)
        for (index, disc) in discs.enumerated() {
            let reach = disc.radius + radius
            let (low, high) = (cell(of: disc.centre - reach), cell(of: disc.centre + reach))
            for x in low.x...high.x {
                for y in low.y...high.y { cells[SIMD2(x, y), default: []].append(index) }
                try watch.worked(high.y - low.y)
            }
        }
    }

    private func cell(of place: PlaneVector) -> SIMD2<Int> {
        SIMD2(place / (Self.radiiPerCell * radius), rounding: .down)
    }

    /// Centres at this distance from the origin, for discs that overlap neither these nor each other.
    func freePlaces(onRing ring: Double, watch: inout Watch) throws(KernelError) -> [PlaneVector] {
        // The angle between two discs that touch is 2 asin(s), and this is a little more.
        let sine = radius / ring
        let count = Int(Double.pi / (sine + sine * sine * sine / 5))
        let step = PlaneVector(angle: 2 * Double.pi / Double(count))
        var (place, free) = (PlaneVector(ring, 0), [PlaneVector]())
        for _ in 0..<count {
            let near = cells[cell(of: place)] ?? []
            let isFree = near.allSatisfy { index in
                let reach = (discs[index].radius + radius) * Self.tolerance
                return (discs[index].centre - place).squaredLength >= reach * reach
            }
            if isFree { free.append(place) }
            place = place.turned(by: step)
            try watch.worked(near.count)
        }
        return free
    }
}

extension SIMD2<Double> {
    /// The unit vector at an angle of at most π, from the series of exp(i angle). Kernels import no sine.
    fileprivate init(angle: Double) {
        var term = PlaneVector(1, 0)
        self = term
        for power in 1...30 {
            term = term.turned(by: PlaneVector(0, angle / Double(power)))
            self += term
        }
    }

    /// The product as complex numbers. With a unit vector, that is a rotation.
    func turned(by other: PlaneVector) -> PlaneVector {
        PlaneVector(x * other.x - y * other.y, x * other.y + y * other.x)
    }
}
