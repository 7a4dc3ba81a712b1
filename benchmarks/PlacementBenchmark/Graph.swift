// A task graph with run times and sizes, generated from a seed.

import TaskModel

struct Graph {
    struct Node {
        let kind: UInt32
        let duration: Interval
        let bytes: UInt32
        let inputs: [Int]
    }

    let name: String
    private(set) var nodes: [Node] = []
    private(set) var edges = 0
    private var kinds: [String: UInt32] = [:]

    init(_ name: String) { self.name = name }

    /// Adds a task. Its inputs must have been added before.
    /// - Parameters:
    ///   - kind: tasks of the same kind run the same function.
    ///   - bytes: the size of its value, limited to the largest that a task may have.
    @discardableResult
    mutating func add(_ kind: String, seconds: Double, bytes: Double, _ inputs: [Int] = []) -> Int {
        let number = kinds[kind] ?? UInt32(kinds.count)
        kinds[kind] = number
        let largest = Double(Limits.heldValuesBytesMax / 2)
        nodes.append(
            Node(
                kind: number, duration: .microseconds(max(1, Int64(seconds * 1e6))),
                bytes: UInt32(min(max(bytes, 16), largest)), inputs: inputs))
        edges += inputs.count
        return nodes.count - 1
    }

    /// The total run time of all tasks.
    var work: Interval { nodes.reduce(Interval.zero) { $0 + $1.duration } }

    /// For each task, whether no other task depends on it. The values of these tasks are the result.
    var sinks: [Bool] {
        var isSink = [Bool](repeating: true, count: nodes.count)
        for node in nodes { for input in node.inputs { isSink[input] = false } }
        return isSink
    }
}

/// Random numbers from a seed, which are the same on every machine.
struct Draw {
    private var bits: SplitMix64

    init(seed: UInt64) { bits = SplitMix64(seed: seed) }

    /// Between 0 and 1, both excluded.
    private mutating func uniform() -> Double { (Double(bits.next() >> 11) + 0.5) / Double(UInt64(1) << 53) }

    mutating func below(_ limit: Int) -> Int { Int(bits.next() % UInt64(limit)) }

    /// The sum of twelve uniform numbers is close enough to a normal distribution, and the same on every
    /// machine.
    mutating func normal(_ mean: Double, _ deviation: Double) -> Double {
        var sum = -6.0
        for _ in 0..<12 { sum += uniform() }
        return max(1e-7, mean + deviation * sum)
    }

    /// Uses a series for the logarithm of a number in (0, 1), which is also the same on every machine.
    mutating func exponential(_ mean: Double) -> Double {
        let uniform = uniform()
        var (scaled, result) = (uniform, 0.0)
        while scaled < 0.5 {
            scaled *= 2
            result += 0.693_147_180_559_945_3
        }
        let ratio = (1 - scaled) / (1 + scaled)
        var (power, term) = (ratio, 1.0)
        while term < 40 {
            result += 2 * power / term
            power *= ratio * ratio
            term += 2
        }
        return max(1e-7, mean * result)
    }
}
