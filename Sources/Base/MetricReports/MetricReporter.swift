internal import Dispatch
internal import Synchronization
internal import TaskModel

/// Sends what the series of this process have recorded. It has a timer only while a report is due.
package final class MetricReporter: Sendable {
    package typealias Outlet = @Sendable ([UInt8]) -> Void

    package static let shared = MetricReporter()

    private let changed = Mutex<[RecordedSeries]>([])
    /// Locked while reports are sent, so that they keep their order, and none follows `close`.
    private let outlets = Mutex<[(owner: ObjectIdentifier, isPreferred: Bool, send: Outlet)]>([])

    /// Sends reports here from now on, unless an earlier outlet is preferred.
    package func open(for owner: AnyObject, isPreferred: Bool = false, _ send: @escaping Outlet) {
        let owner = ObjectIdentifier(owner)
        outlets.withLock { $0.append((owner, isPreferred, send)) }
        flush()
    }

    /// Sends the last report, and returns to the outlet that was opened before.
    package func close(for owner: AnyObject) {
        let owner = ObjectIdentifier(owner)
        flush()
        outlets.withLock { $0.removeAll { $0.owner == owner } }
    }

    /// Sends the news now. Without an outlet, it stays in the series.
    package func flush() {
        outlets.withLock { outlets in
            guard let outlet = outlets.first(where: { $0.isPreferred }) ?? outlets.last else { return }
            let series = changed.withLock { exchange(&$0, with: []) }
            for report in MetricUpdate.reports(of: series.flatMap { $0.take() }) { outlet.send(report) }
        }
    }

    func note(_ series: RecordedSeries) {
        let isFirst = changed.withLock {
            $0.append(series)
            return $0.count == 1
        }
        guard isFirst else { return }
        DispatchQueue.global().asyncAfter(deadline: .now() + Limits.metricReportSeconds) { self.flush() }
    }
}
