internal import CPosix
internal import Glibc
package import TaskModel

/// The monotonic clock of the system. It stops while the machine is suspended.
package enum MonotonicClock {
    package static var now: Instant {
        var time = timespec()
        _ = unsafe clock_gettime(CLOCK_MONOTONIC, &time)
        return Instant(nanoseconds: Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec))
    }
}

/// The time of day, which an operator or a time server may set.
package enum WallClock {
    package static var sinceUnixEpoch: Interval {
        var time = timespec()
        _ = unsafe clock_gettime(CLOCK_REALTIME, &time)
        return Interval(nanoseconds: Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec))
    }
}

/// 64 random bits from the system.
package func randomUInt64() -> UInt64 {
    var generator = SystemRandomNumberGenerator()
    return generator.next()
}
