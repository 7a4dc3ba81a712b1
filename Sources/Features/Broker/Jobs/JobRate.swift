import DequeModule
import Services
import TaskModel
import Wire

/// At most `count` attempts start within any `period`. A job takes a turn before it gets a task, and the
/// period of that turn begins only when the function is called. So jobs that waited for a slot or for an
/// import do not start in a burst.
final class JobRate: Waiting {
    let name: String
    var count: Int64 = 1
    var period: Microseconds = 0
    /// The latest starts, in ascending order.
    private(set) var starts: Deque<Microseconds> = []
    /// Its unfinished jobs, and those of them that may start and have not.
    var users = 0
    var turns = 0
    let waiting = WaitingLine()
    /// How far the clock was set back since `starts` were last corrected.
    var clockSteps: Microseconds = 0

    init(_ name: String) {
        self.name = name
        super.init(number: .max - 1)
    }

    var rule: EnqueuedJob.RateRule { EnqueuedJob.RateRule(name: name, count: count, period: period) }

    var bytes: Int { Limits.serviceRowBytes + starts.count * MemoryLayout<Microseconds>.size }

    /// When the next job may take a turn.
    var nextTurn: Microseconds {
        let free = Int(count) - turns
        if free <= 0 { return .max }
        return starts.count < free ? 0 : starts[starts.count - free] + period
    }

    func noteStart(at time: Microseconds) {
        while let first = starts.first, first + period <= time { starts.removeFirst() }
        starts.append(max(time, starts.last ?? 0))
    }

    /// The change that moves the starts back with the clock; nil if there is no need. A start in the future
    /// comes from a clock that was set back before this leader began.
    func correction(at now: Microseconds) -> JobChange? {
        let step = max(exchange(&clockSteps, with: 0), (starts.last ?? now) - now)
        return step > Limits.clockStepMin ? .rate(rule, starts: starts.map { $0 - step }) : nil
    }

    func restore(starts: some Sequence<Microseconds>) { self.starts = Deque(starts) }
}
