/// Numbers that follow from a seed (Steele, Lea and Flood, 2014). Peers compare digests that are made with
/// `mix`, so its bits are a part of the protocols.
package struct SplitMix64: RandomNumberGenerator, Sendable {
    package static var step: UInt64 { 0x9e37_79b9_7f4a_7c15 }
    private var state: UInt64

    package init(seed: UInt64) { state = seed }

    package mutating func next() -> UInt64 {
        state &+= Self.step
        return mix(state)
    }

    /// A number in `0..<bound`. The standard library's way to draw one may change between releases.
    package mutating func below(_ bound: Int) -> Int {
        Int(next().multipliedFullWidth(by: UInt64(bound)).high)
    }
}

/// Distributes similar numbers over all bits: the finaliser of SplitMix64.
@inline(__always) package func mix(_ number: UInt64) -> UInt64 {
    var bits = (number ^ (number >> 30)) &* 0xbf58_476d_1ce4_e5b9
    bits = (bits ^ (bits >> 27)) &* 0x94d0_49bb_1331_11eb
    return bits ^ (bits >> 31)
}
