// Estimates how long the tasks of a function run, from their outcomes. The unit is that of a worker's load.
//
// A worker may hold `unitsPerSlot` units per slot, which corresponds to `Limits.prefetchTarget` of work. The
// weight of a task is the expected run time of its function, within these limits:
//   - at least 1 unit, so that a slot holds at most `Limits.prefetchPerSlotMax` of the shortest tasks;
//   - at most half a slot, so that one task can wait while another one runs;
//   - a whole slot from `Limits.prefetchRunTimeMax` on. Such tasks are not prefetched.
// A task of an unknown function weighs half a slot. Each result can at most double the number of tasks that
// are held, so a single result that happened to be quick does not fill a worker with slow tasks.

import TaskModel

struct Estimate: BitwiseCopyable {
    var mean: Int64 = 0
    var results: UInt8 = 0
    /// Whether its last value was too large to be passed on by an executor.
    var isLarge = false
}

struct Estimates: ~Copyable {
    static let unitsPerSlot = UInt32(Limits.prefetchPerSlotMax)
    static let unit = Limits.prefetchTarget.nanoseconds / Int64(Limits.prefetchPerSlotMax)
    static let weightOfUnknown = unitsPerSlot / 2
    /// The weight of a task that is only placed on a free slot.
    static let weightOfLong = unitsPerSlot

    private var functions: [Estimate] = []

    func weight(_ function: FunctionKey) -> UInt32 {
        guard function < functions.count else { return Self.weightOfUnknown }
        let estimate = functions[Int(function)]
        if estimate.results == 0 { return Self.weightOfUnknown }
        if estimate.mean >= Limits.prefetchRunTimeMax.nanoseconds { return Self.weightOfLong }
        let caution = estimate.results < 16 ? Self.weightOfUnknown >> UInt32(estimate.results) : 0
        let expected = UInt32(clamping: estimate.mean / Self.unit)
        return min(max(expected, caution, 1), Self.weightOfUnknown)
    }

    /// The expected run time of a task, which its session is charged for.
    func expected(_ function: FunctionKey) -> Interval {
        guard function < functions.count, functions[Int(function)].results > 0 else { return Self.ofUnknown }
        return Interval(nanoseconds: max(functions[Int(function)].mean, 1_000))
    }

    static var ofUnknown: Interval { Interval(nanoseconds: unit * Int64(weightOfUnknown)) }

    /// Whether the run time of the function is known.
    func isKnown(_ function: FunctionKey) -> Bool {
        function < functions.count && functions[Int(function)].results > 0
    }

    /// Whether the function is known to run for less than the amount of work that is prefetched.
    func isShort(_ function: FunctionKey) -> Bool {
        isKnown(function) && functions[Int(function)].mean < Limits.prefetchTarget.nanoseconds
    }

    func isLarge(_ function: FunctionKey) -> Bool { functions[Int(function)].isLarge }

    /// Updates the mean, which first includes all results, and later mainly the most recent ones.
    mutating func learn(_ function: FunctionKey, ranMicroseconds: UInt32, valueBytes: UInt32) {
        while functions.count <= Int(function) { functions.append(Estimate()) }
        let ran = Int64(ranMicroseconds) * 1_000
        let results = functions[Int(function)].results
        functions[Int(function)].mean += (ran - functions[Int(function)].mean) / Int64(min(results, 15) + 1)
        if results < 16 { functions[Int(function)].results = results + 1 }
        functions[Int(function)].isLarge = valueBytes > Limits.handedOnValueBytesMax
    }

    mutating func forget(_ function: FunctionKey) {
        if function < functions.count { functions[Int(function)] = Estimate() }
    }
}
