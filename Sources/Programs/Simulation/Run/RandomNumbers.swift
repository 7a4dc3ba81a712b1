import TaskModel

/// The only source of randomness: xoshiro256** by Blackman and Vigna ("Scrambled linear pseudorandom number
/// generators", 2018), seeded with SplitMix64 as its authors recommend. It uses only integers, so every
/// build on every machine generates the same numbers.
struct RandomNumbers {
    private var state: (UInt64, UInt64, UInt64, UInt64)

    init(seed: UInt64) {
        var seeds = SplitMix64(seed: seed)
        state = (seeds.next(), seeds.next(), seeds.next(), seeds.next())
    }

    mutating func next() -> UInt64 {
        let scrambled = Self.rotated(state.1 &* 5, 7) &* 9
        let shifted = state.1 << 17
        state.2 ^= state.0
        state.3 ^= state.1
        state.1 ^= state.2
        state.0 ^= state.3
        state.2 ^= shifted
        state.3 = Self.rotated(state.3, 45)
        return scrambled
    }

    /// A number from 0 to `bound` - 1. For bounds below a million, the bias is below one in ten trillions.
    mutating func below(_ bound: Int) -> Int { Int(next().multipliedFullWidth(by: UInt64(bound)).high) }

    mutating func number(_ range: ClosedRange<Int>) -> Int {
        range.lowerBound + below(range.upperBound - range.lowerBound + 1)
    }

    /// True with this probability, in thousandths.
    mutating func happens(_ perMille: Int) -> Bool { perMille > 0 && below(1_000) < perMille }

    mutating func interval(_ least: Interval, _ most: Interval) -> Interval {
        let span = Int(most.nanoseconds - least.nanoseconds)
        return Interval(nanoseconds: least.nanoseconds + Int64(below(span + 1)))
    }

    mutating func element<Element>(of list: [Element]) -> Element { list[below(list.count)] }

    private static func rotated(_ bits: UInt64, _ count: UInt64) -> UInt64 {
        bits << count | bits >> (64 - count)
    }
}
