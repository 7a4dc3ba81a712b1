import TaskModel

/// FNV-1a over 64-bit words, with an additional shift so that high bits affect low ones. Two runs that
/// differ in one event have different hashes.
struct TraceHash {
    private(set) var value: UInt64 = 0xcbf2_9ce4_8422_2325

    mutating func add(_ word: UInt64) {
        value = (value ^ word) &* 0x0000_0100_0000_01b3
        value ^= value >> 29
    }
}
