import Posix
import TaskModel

/// Measures the link of a consumer with calls that are answered at once. The wait for a message cannot tell
/// a slow link from an empty queue.
struct RoundTrip {
    private final class Estimate: Sendable {
        let time = ClientMutex(Interval.zero)
    }

    private let estimate = Estimate()
    private var askedAt: Instant?
    private var hasWaited = false

    /// Zero until the consumer has had to wait.
    var time: Interval { estimate.time.withLock { $0 } }

    mutating func waited(for time: Interval) { hasWaited = hasWaited || time > Limits.slowRoundTrip }

    /// Sends a call if one is due. Only a consumer that has had to wait may find the link slower than before.
    mutating func measure(_ endpoint: ServiceEndpoint, now: Instant) {
        if let askedAt, now - askedAt < Limits.roundTripPeriod { return }
        guard hasWaited || time > Limits.slowRoundTrip else { return }
        // The consumer's own call meets the same trouble, and reports it.
        _ = try? endpoint.post("list", [:], kind: .awaited) { [estimate, hasWaited] _ in
            let sample = MonotonicClock.now - now
            estimate.time.withLock { $0 = hasWaited ? sample : min($0, sample) }
        }
        (askedAt, hasWaited) = (now, false)
    }
}
