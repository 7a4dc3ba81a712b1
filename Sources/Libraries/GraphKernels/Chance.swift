/// All random choices about graphs. The generator is SplitMix64, because those of the standard library, and
/// its ways to draw from a range, may change between releases. The kernels depend on no other module.
package struct Chance {
    private var state: UInt64

    package init(seed: Int) { state = UInt64(truncatingIfNeeded: seed) }

    package mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var bits = (state ^ (state >> 30)) &* 0xBF58_476D_1CE4_E5B9
        bits = (bits ^ (bits >> 27)) &* 0x94D0_49BB_1331_11EB
        return bits ^ (bits >> 31)
    }

    /// A number in `0..<bound`.
    mutating func below(_ bound: Int) -> Int { Int(next().multipliedFullWidth(by: UInt64(bound)).high) }

    /// The numbers `0..<count` in a random order.
    mutating func order(_ count: Int) -> [Int32] {
        var order = Array(0..<Int32(count))
        for index in order.indices.dropFirst() { order.swapAt(index, below(index + 1)) }
        return order
    }
}
