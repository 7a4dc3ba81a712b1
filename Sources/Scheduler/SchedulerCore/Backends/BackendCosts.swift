// How long each function runs in each backend, and how often it was placed, which determines when a backend
// is explored.

import TaskModel

/// The mean of a time, which first includes all results, and later mainly the most recent ones. The first
/// result is replaced by the second, because it often includes the loading of modules.
struct MeanTime: BitwiseCopyable {
    private(set) var microseconds: UInt32 = 0
    private(set) var results: UInt8 = 0

    mutating func learn(_ time: UInt32) {
        if results <= 1 {
            microseconds = time
        } else {
            let step = (Int64(time) - Int64(microseconds)) / Int64(results)
            microseconds = UInt32(clamping: Int64(microseconds) + step)
        }
        if results < 16 { results += 1 }
    }

    /// The time may have changed, so the next result replaces it.
    mutating func expire() { results = min(results, 1) }
}

struct BackendCosts: ~Copyable {
    private struct Entry: BitwiseCopyable {
        var run = MeanTime()
        /// The time that its arguments and values add to the overhead of the backend.
        var transfer = MeanTime()
        /// How often the function was sent there to measure it.
        var tries: UInt8 = 0
        /// How many results in a row took much longer than expected.
        var slow: UInt8 = 0
        /// Whether the function cannot be loaded there, so that its tasks run elsewhere.
        var isUnfit = false
    }

    private struct Turns: BitwiseCopyable {
        /// How often the function was placed, and when it last was.
        var placed: UInt32 = 0
        var placedAt = Instant.origin
        /// How long the function has been in use since it was last measured again, in microseconds.
        var used: UInt64 = 0
        /// The backend where that was last done.
        var refreshed: UInt8 = 0
    }

    private static let stride = 1 + Limits.backendsMax
    /// By function, then by backend.
    private var entries: [Entry] = []
    private var turns: [Turns] = []

    private func index(_ function: FunctionKey, _ backend: UInt8) -> Int? {
        function < turns.count ? Int(function) * Self.stride + Int(backend) : nil
    }

    private mutating func require(_ function: FunctionKey, _ backend: UInt8) -> Int {
        while turns.count <= Int(function) {
            turns.append(Turns())
            for _ in 0..<Self.stride { entries.append(Entry()) }
        }
        return Int(function) * Self.stride + Int(backend)
    }

    func run(_ function: FunctionKey, _ backend: UInt8) -> MeanTime {
        index(function, backend).map { entries[$0].run } ?? MeanTime()
    }

    /// In microseconds.
    func transfer(_ function: FunctionKey, _ backend: UInt8) -> UInt32 {
        index(function, backend).map { entries[$0].transfer.microseconds } ?? 0
    }

    mutating func learn(_ function: FunctionKey, _ backend: UInt8, transferMicroseconds: UInt32) {
        entries[require(function, backend)].transfer.learn(transferMicroseconds)
    }

    func isUnfit(_ function: FunctionKey, _ backend: UInt8) -> Bool {
        index(function, backend).map { entries[$0].isUnfit } ?? false
    }

    /// - Parameter overhead: that of the backend, in microseconds.
    mutating func learn(
        _ function: FunctionKey, _ backend: UInt8, ranMicroseconds: UInt32, overhead: UInt32
    ) {
        let index = require(function, backend)
        let known = entries[index].run
        let expected = UInt64(known.microseconds) + UInt64(overhead)
        let isSlow = known.results > 1 && UInt64(ranMicroseconds) + UInt64(overhead) > 2 * expected
        entries[index].slow = isSlow ? entries[index].slow + 1 : 0
        if entries[index].slow == Limits.slowResultsMax {
            entries[index].slow = 0
            entries[index].run.expire()
            doubtOthers(function, backend, ranMicroseconds: ranMicroseconds)
        }
        entries[index].run.learn(ranMicroseconds)
    }

    /// The function has become slower in this backend, so another one may be the fastest now. Those that were
    /// much slower before are left out, because the function may only have got other arguments.
    private mutating func doubtOthers(_ function: FunctionKey, _ backend: UInt8, ranMicroseconds: UInt32) {
        for other in 0..<Self.stride where other != Int(backend) {
            let index = Int(function) * Self.stride + other
            guard UInt64(entries[index].run.microseconds) <= 2 * UInt64(ranMicroseconds) else { continue }
            entries[index].run.expire()
            entries[index].tries = 0
        }
    }

    mutating func exclude(_ function: FunctionKey, _ backend: UInt8) {
        entries[require(function, backend)].isUnfit = true
    }

    mutating func forget(_ function: FunctionKey) {
        guard function < turns.count else { return }
        turns[Int(function)] = Turns()
        for backend in 0..<Self.stride { entries[Int(function) * Self.stride + backend] = Entry() }
    }

    // MARK: Exploration

    /// Whether the next task of the function may go to another backend than the best one.
    func isTurnToExplore(_ function: FunctionKey) -> Bool {
        function < turns.count
            && turns[Int(function)].placed % Limits.explorationEvery == Limits.explorationEvery - 1
    }

    /// How often the function was measured there, or sent there for that; at most `Limits.explorationTries`.
    func tries(_ function: FunctionKey, _ backend: UInt8) -> UInt8 {
        guard let index = index(function, backend) else { return 0 }
        return min(max(entries[index].run.results, entries[index].tries), Limits.explorationTries)
    }

    /// The time that may be spent to measure the function again in a slower backend, in microseconds, and
    /// the backend where that was last done.
    func refresh(_ function: FunctionKey) -> (budget: UInt64, last: UInt8) {
        guard function < turns.count else { return (0, 0) }
        return (turns[Int(function)].used / Limits.refreshShare, turns[Int(function)].refreshed)
    }

    /// A task of the function was placed.
    mutating func placed(_ function: FunctionKey, _ placement: BackendPlacement, now: Instant) {
        let index = require(function, placement.choice.backend)
        // Tasks that run at the same time share the time.
        let passed = (now - turns[Int(function)].placedAt).wireMicroseconds
        turns[Int(function)].placed &+= 1
        turns[Int(function)].placedAt = now
        guard placement.choice.reason == .exploration else {
            turns[Int(function)].used += UInt64(min(placement.estimate, passed))
            return
        }
        entries[index].tries = min(tries(function, placement.choice.backend) + 1, Limits.explorationTries)
        entries[index].run.expire()
        entries[index].transfer.expire()
        turns[Int(function)].used = 0
        turns[Int(function)].refreshed = placement.choice.backend
    }
}
