import FoundationEssentials
import Glibc

/// SplitMix64.
struct SeededRandom: RandomNumberGenerator {
    private var state: UInt64

    init(_ seed: UInt64) { state = seed }

    mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var mixed = (state ^ (state >> 30)) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
        return mixed ^ (mixed >> 31)
    }

    mutating func pick<Element>(_ elements: [Element]) -> Element {
        elements[Int.random(in: elements.indices, using: &self)]
    }
}

/// Prints without a buffer, so that a crash loses no line.
func say(_ line: String) { _ = unsafe write(1, line + "\n", line.utf8.count + 1) }

func fail(_ line: String) -> Never {
    say("FAILED: \(line)")
    _exit(1)
}

func expect<Value: Equatable>(_ value: Value, _ expected: Value, line: Int = #line) {
    if value != expected { fail("line \(line) has got \(value) in place of \(expected)") }
}

/// The processes that this one has started.
func children() -> [Int32] {
    // A thread that has ended since the listing has no children.
    let threads = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/task")) ?? []
    return threads.flatMap { thread in
        let listed =
            (try? String(contentsOfFile: "/proc/self/task/\(thread)/children", encoding: .utf8)) ?? ""
        return listed.split(separator: " ").compactMap { Int32($0) }
    }
}
