internal import Glibc
internal import Synchronization
internal import TaskModel

/// Looks for input without sleeping, for no longer than it costs to sleep and be woken. Where that keeps
/// failing, as when the sender has no core of its own, it is tried only now and then.
package struct BriefSpin: ~Copyable, Sendable {
    /// What a wake-up adds to a direct call, with the caches that have gone cold.
    private static let timeMax = Interval.microseconds(20)
    /// Of each `period` waits without a success, so many begin with a spin.
    private static let (tries, period) = (4, 64)

    private let waitsSinceSuccess = Atomic(0)

    package init() {}

    /// Which of the descriptors have input. Nil if the caller has to sleep for it.
    package func input(at first: Int32, or second: Int32 = -1) -> (first: Bool, second: Bool)? {
        guard waitsSinceSuccess.add(1, ordering: .relaxed).oldValue % Self.period < Self.tries else {
            return nil
        }
        let end = MonotonicClock.now + Self.timeMax
        repeat {
            let found = pollInput(first, second, waits: false)
            if found.first || found.second {
                waitsSinceSuccess.store(0, ordering: .relaxed)
                return found
            }
        } while MonotonicClock.now < end
        return nil
    }
}

/// Which of two descriptors have input. A signal ends a wait early.
package func pollInput(_ first: Int32, _ second: Int32, waits: Bool) -> (first: Bool, second: Bool) {
    var watched = (
        pollfd(fd: first, events: Int16(POLLIN), revents: 0),
        pollfd(fd: second, events: Int16(POLLIN), revents: 0)
    )
    // Safe: a pair is laid out like an array, and outlives the call.
    _ = unsafe withUnsafeMutablePointer(to: &watched) {
        unsafe $0.withMemoryRebound(to: pollfd.self, capacity: 2) { unsafe poll($0, 2, waits ? -1 : 0) }
    }
    return (watched.0.revents != 0, watched.1.revents != 0)
}
