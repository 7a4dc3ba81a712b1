// How much work is sent ahead to the workers of an engine.
//
// An engine takes much longer than the cluster's own workers to get a task and to return its value, so more
// work must wait there to keep its slots busy. The units of load in `Estimates` are therefore larger for an
// engine: those of one slot stand for its `prefetchTarget`.

import TaskModel

extension BackendRecord {
    /// How much work an engine gets per slot, in microseconds.
    var prefetchTarget: UInt32 {
        let (wanted, isMore) = overhead.microseconds.multipliedReportingOverflow(
            by: Limits.enginePrefetchOverheads)
        let most = Limits.enginePrefetchTargetMax.wireMicroseconds
        return isMore ? most : min(max(wanted, Limits.enginePrefetchTarget.wireMicroseconds), most)
    }
}

extension Scheduler {
    /// The weight of a task on the workers of a backend; see `Estimates.weight`.
    @inline(never) func weight(of task: TaskRecord, in backend: UInt8) -> UInt32 {
        if task.flags.contains(.conversion) { return Estimates.weightOfUnknown }
        if backend == Backends.native { return estimates.weight(task.function) }
        let run = backends.costs.run(task.function, backend)
        if run.results == 0 { return Estimates.weightOfUnknown }
        let target = backends[backend].prefetchTarget
        if run.microseconds / Limits.enginePrefetchRunTimes >= target { return Estimates.weightOfLong }
        let caution = run.results < 16 ? Estimates.weightOfUnknown >> UInt32(run.results) : 0
        let expected = UInt64(run.microseconds) * UInt64(Estimates.unitsPerSlot) / UInt64(target)
        return min(max(UInt32(expected), caution, 1), Estimates.weightOfUnknown)
    }

    /// The run time that a unit of load stands for on the workers of a backend, in nanoseconds.
    @inline(never) func unit(in backend: UInt8) -> Int64 {
        if backend == Backends.native { return Estimates.unit }
        return Int64(backends[backend].prefetchTarget) * 1_000 / Int64(Estimates.unitsPerSlot)
    }
}
