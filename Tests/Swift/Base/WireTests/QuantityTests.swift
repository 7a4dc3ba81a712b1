import TaskModel
import TestTraits
import Testing

@Suite(.clockless) struct QuantityTests {
    @Test func sizesInEachStyle() {
        func texts(_ bytes: UInt64) -> [String] { [.message, .table, .exact].map { sizeText(bytes, $0) } }
        #expect(texts(0) == ["0 bytes", "0 B", "0 bytes"])
        #expect(texts(1_023) == ["1023 bytes", "1.0 kB", "1023 bytes"])
        #expect(texts(3 << 29) == ["1.5 GiB", "1.6 GB", "1536 MiB"])
        #expect(texts(1_500_000_000) == ["1.3 GiB", "1.5 GB", "1.5 GB"])
        #expect(texts(.max) == ["16777215.9 TiB", "18446744.0 TB", "\(UInt64.max) bytes"])
    }

    @Test func durationsWithAndWithoutUnits() {
        #expect(["30", "250ms", "1.5 h", "2min", "1e3"].map(typedSeconds) == [30, 0.25, 5_400, 120, 1_000])
        #expect(["", "s", "nan", "inf", "3 weeks", "1h30m"].compactMap(typedSeconds) == [])
    }

    @Test func aSeedKeepsItsNumbers() {
        var numbers = SplitMix64(seed: 0)
        #expect([numbers.next(), numbers.next()] == [0xe220_a839_7b1d_cdaf, 0x6e78_9e6a_a1b9_65f4])
    }
}
