internal import MonitorState
internal import Posix
internal import TaskModel

/// The time since 1970 by the monotonic clock, so that setting the time disturbs no rate and no alert.
struct MonitorClock: Sendable {
    private let origin = WallClock.sinceUnixEpoch.nanoseconds - MonotonicClock.now.nanoseconds

    var now: Microseconds { self[MonotonicClock.now] }

    subscript(instant: Instant) -> Microseconds { (origin + instant.nanoseconds) / 1_000 }

    /// Sleeps until the next multiple of the period, so that each step of the history gets one value.
    func sleep(period: Microseconds) async throws {
        try await Task.sleep(for: .microseconds(period - now % period))
    }
}

extension Interval {
    var microseconds: Microseconds { nanoseconds / 1_000 }
    var seconds: Double { Double(nanoseconds) / 1e9 }
}
