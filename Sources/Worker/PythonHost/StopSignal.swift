internal import Glibc

/// Interrupts a running task with a signal to its thread. The signal handler in Python raises an exception
/// if the task that is to be stopped is still running. This also interrupts `time.sleep` and most other
/// system calls.
enum StopSignal {
    /// Processes ignore this signal by default, and it is rarely used for anything else.
    static let number = SIGURG

    /// The calling thread, to pass to `send`.
    static var thisThread: pthread_t { pthread_self() }

    /// Does not need the GIL.
    static func send(to thread: pthread_t) { pthread_kill(thread, number) }
}
