// The choices of a member follow from a seed (SplitMix64), so a simulation can be repeated.

package struct Dice: Sendable {
    private var state: UInt64

    package init(seed: UInt64) { state = Self.mix(seed) }

    package mutating func below(_ bound: Int) -> Int {
        state &+= 0x9e37_79b9_7f4a_7c15
        return Int(Self.mix(state).multipliedFullWidth(by: UInt64(bound)).high)
    }

    static func mix(_ number: UInt64) -> UInt64 {
        let first = (number ^ (number >> 30)) &* 0xbf58_476d_1ce4_e5b9
        let second = (first ^ (first >> 27)) &* 0x94d0_49bb_1331_11eb
        return second ^ (second >> 31)
    }
}
