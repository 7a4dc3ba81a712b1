// Code that can take a lock, block or belong to the user must not run under a lock of the client. Swift runs
// a `deinit` wherever the last reference goes, so the code under a lock cannot see what it starts. Instead,
// the locks count themselves, and such code goes through `outsideLocks`:
//
// - Each `deinit`. That of a task takes the lock of its session, and that of a lease waits for the loop.
// - Resuming or cancelling a Swift task. Both take a lock of the runtime, which another thread holds while a
//   cancellation handler of that task waits for our lock.
// - Calling or releasing a value of the user's, such as a backend of metrics or a hook.

import Posix
import Synchronization

/// A `Mutex` whose release runs what `outsideLocks` has postponed.
package struct ClientMutex<Value: ~Copyable>: ~Copyable, Sendable {
    private let mutex: Mutex<Value>

    package init(_ value: consuming sending Value) { mutex = Mutex(value) }

    @inline(__always) package borrowing func withLock<Result: ~Copyable, Failure: Error>(
        _ body: (inout sending Value) throws(Failure) -> sending Result
    ) throws(Failure) -> sending Result {
        HeldLocks.enter()
        defer { HeldLocks.leave() }
        return try mutex.withLock(body)
    }
}

/// Runs `action` on this thread as soon as it holds no `ClientMutex`, which is usually at once.
@inline(__always) func outsideLocks(_ action: @escaping () -> Void) {
    if HeldLocks.isEmpty { action() } else { HeldLocks.postpone(action) }
}

/// Keeps `value` alive until this thread holds no `ClientMutex`.
func releaseOutsideLocks(_ value: some Any) { outsideLocks { withExtendedLifetime(value) {} } }
