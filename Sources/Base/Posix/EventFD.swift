internal import CPosix
internal import Glibc

/// A counter in the kernel that wakes a poller. `signal` can be called from any thread.
package struct EventFD: ~Copyable, Sendable {
    private let descriptor: FileDescriptor

    package init() throws(PosixError) {
        descriptor = FileDescriptor(owning: try checked("eventfd", cposix_eventfd()))
    }

    package var rawValue: Int32 { descriptor.rawValue }

    /// Makes the descriptor readable until the next `drain`.
    package func signal() { cposix_eventfd_signal(descriptor.rawValue) }

    /// Blocks until the descriptor is readable, or a signal arrives.
    package func wait() {
        var request = pollfd(fd: descriptor.rawValue, events: Int16(POLLIN), revents: 0)
        _ = unsafe poll(&request, 1, -1)
    }

    /// Resets the counter and returns the number of signals since the last call.
    @discardableResult package func drain() -> UInt64 { cposix_eventfd_drain(descriptor.rawValue) }
}
