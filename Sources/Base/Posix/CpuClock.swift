internal import Glibc
package import TaskModel

/// Unlike the other clocks, it takes real system calls.
package enum CpuClock {
    /// What all threads of this process have used, and the children that it has waited for.
    package static var used: Interval {
        var (own, children) = (timespec(), rusage())
        // Both pointers are only used during the calls.
        _ = unsafe clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &own)
        _ = unsafe getrusage(RUSAGE_CHILDREN.rawValue, &children)
        let seconds = own.tv_sec + children.ru_utime.tv_sec + children.ru_stime.tv_sec
        let microseconds = children.ru_utime.tv_usec + children.ru_stime.tv_usec
        return Interval(nanoseconds: Int64((seconds * 1_000_000 + microseconds) * 1_000 + own.tv_nsec))
    }
}
