import CoreMetrics
import Posix
import TaskModel

/// What a pool reports to the process's backend of swift-metrics; see docs/reference/metrics.md.
struct PoolMetrics: Sendable {
    private let waitingCalls: Gauge
    let batchSize: Recorder
    let refusedCalls: Counter
    let restarts: Counter
    private let callDuration: CoreMetrics.Timer

    /// Nil without a backend.
    init?(pool: String) {
        if type(of: MetricsSystem.factory) == NOOPMetricsHandler.self { return nil }
        let dimensions = [("pool", pool)]
        waitingCalls = Gauge(label: "actor_pool_waiting_calls", dimensions: dimensions)
        batchSize = Recorder(label: "actor_pool_batch_size", dimensions: dimensions)
        refusedCalls = Counter(label: "actor_pool_refused_calls_total", dimensions: dimensions)
        restarts = Counter(label: "actor_pool_restarts_total", dimensions: dimensions)
        callDuration = CoreMetrics.Timer(
            label: "actor_pool_call_duration_seconds", dimensions: dimensions, preferredDisplayUnit: .seconds)
    }

    /// Another thread may record an older count after a newer one, so each checks the count afterwards.
    func recordWaitingCalls(_ count: () -> Int) {
        var recorded: Int?
        while case let present = count(), present != recorded {
            waitingCalls.record(present)
            recorded = present
        }
    }

    func ended(after time: Interval) { callDuration.recordNanoseconds(time.nanoseconds) }
}

/// The name of a pool in metrics and errors. Further pools of one class are `Model-2`, `Model-3` and so on.
final class PoolLabel: Sendable {
    private struct Holder {
        weak var session: ClientSession?
        let id: SessionID
        let token: UInt64
    }

    private static let holders = ClientMutex<[String: Holder]>([:])

    let text: String
    private let token: UInt64

    init(_ name: String, in session: ClientSession) {
        let (id, token) = (session.id, randomUInt64())
        self.token = token
        text = Self.holders.withLock { holders in
            // The pool that follows a lost session goes on with the series of its predecessor.
            holders = holders.filter { _, holder in
                holder.session.map { !$0.isOver && $0.id == holder.id } ?? false
            }
            var (text, number) = (name, 1)
            while holders[text] != nil {
                number += 1
                text = "\(name)-\(number)"
            }
            holders[text] = Holder(session: session, id: id, token: token)
            return text
        }
    }

    deinit { outsideLocks { [text, token] in PoolLabel.release(text, token) } }

    func release() { Self.release(text, token) }

    private static func release(_ text: String, _ token: UInt64) {
        holders.withLock { if $0[text]?.token == token { $0[text] = nil } }
    }
}
