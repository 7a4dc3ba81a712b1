// Reports that a worker sends twice. An engine may say that it has lost an attempt, and later that it has
// returned it. The scheduler only believes what it is told of the present attempt.

import TaskModel

struct Repetitions {
    fileprivate var record: Record?
    /// When the record is sent again, by the worker's clock.
    private(set) var due = Instant.distantFuture

    fileprivate mutating func plan(_ record: Record, at due: Instant) {
        self.record = record
        self.due = due
    }
}

extension WorkerNode {
    /// Values are not repeated, because the worker may hold them.
    func mayRepeat(_ record: Record) {
        switch record {
        case .returned(let attempt):
            // The cluster's own workers return an attempt once, so the scheduler may use its number again.
            if offer.engine == 0 || world.auditor.isInternal(attempt.task) { return }
        case .finished(let report):
            if report.value != nil || world.auditor.isInternal(report.attempt.task) { return }
        case _: return
        }
        guard repetitions.due == .distantFuture, world.faultOccurs(.repeatedReport) else { return }
        let longest: Interval = world.random.element(of: [
            .microseconds(500), .milliseconds(2), .milliseconds(40),
        ])
        repetitions.plan(record, at: localNow + world.random.interval(.microseconds(50), longest))
    }

    func repeatReports(_ now: Instant) {
        guard now >= repetitions.due, let record = repetitions.record else { return }
        repetitions = Repetitions()
        send(record)
    }
}
