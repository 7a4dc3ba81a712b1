import Posix
import TaskModel
import Wire
import WorkerCore

extension Limits {
    /// How long a worker that stops at once waits for idle executors: enough for a request or two.
    static let exitHandlersAtStop = Interval.seconds(2)
}

extension WorkerLoop {
    /// Lets idle executors end by themselves. Tracers and the like send their last batch in an exit handler,
    /// and for a short program with an embedded cluster, that is all that they have.
    func runExitHandlers() {
        // A drain has done this, or somebody has run out of patience with it.
        guard !stage.isDraining, var ends = try? Poller() else { return }
        core.busyExecutors(into: &busy)
        let working = busy.filter { !core.hasIdleHost($0) }
        var count = 0
        for case let process? in processes
        where process.status == nil && !process.fields.isEmpty && !working.contains(process.index) {
            let end = process.endDescriptor
            guard (try? ends.watch(end, token: UInt64(end))) != nil else { continue }
            count += 1
            let body = process.output.tail.beginRecord(.shutdown)
            process.output.tail.endRecord(body)
            flush(process)
        }
        let deadline = MonotonicClock.now + Limits.exitHandlersAtStop
        while count > 0, MonotonicClock.now < deadline,
            let ended = try? ends.wait(until: deadline, now: MonotonicClock.now)
        {
            for event in ended { try? ends.unwatch(Int32(event.token)) }
            count -= ended.count
        }
    }
}
