import TaskModel

extension Interval {
    /// The shortest and the longest true time that can pass while the clock of a node advances by this
    /// interval. Clocks deviate by up to 5%.
    var atLeast: Interval { Interval(nanoseconds: nanoseconds / 106 * 100) }
    var atMost: Interval { Interval(nanoseconds: nanoseconds / 94 * 100) }

    var inMilliseconds: Int64 { nanoseconds / 1_000_000 }
}

/// The monotonic clock of a node. It has its own origin, and runs slightly too fast or too slowly.
struct Clock: BitwiseCopyable {
    var offset = Interval.zero
    /// Parts per million.
    var drift: Int64 = 0

    /// The time that the clock shows at an instant of true time.
    func reading(at instant: Instant) -> Instant {
        let elapsed = instant.nanoseconds
        let gained = elapsed / 1_000_000 * drift + elapsed % 1_000_000 * drift / 1_000_000
        return Instant(nanoseconds: offset.nanoseconds + elapsed + gained)
    }

    /// The first instant of true time at which the clock shows this time or a later one.
    func instant(of reading: Instant) -> Instant {
        if reading == .distantFuture { return .distantFuture }
        let shown = reading.nanoseconds - offset.nanoseconds
        var guess = shown - shown / (1_000_000 + drift) * drift
        while self.reading(at: Instant(nanoseconds: guess)) < reading {
            let missing = reading - self.reading(at: Instant(nanoseconds: guess))
            guess += max(1, missing.nanoseconds / 2)
        }
        return Instant(nanoseconds: guess)
    }
}
