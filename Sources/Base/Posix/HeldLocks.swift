internal import CPosix

/// Counts the locks that the current thread holds, and keeps the actions that must wait until it holds none.
///
/// The pointers are safe: each thread has a record of its own, which lives as long as the thread, and no
/// function here suspends.
package enum HeldLocks {
    private final class Postponed {
        var actions: [() -> Void] = []
    }

    package static var isEmpty: Bool { unsafe cposix_held_locks_of_thread().pointee.count == 0 }

    /// Notes that the thread takes a lock.
    package static func enter() { unsafe cposix_held_locks_of_thread().pointee.count += 1 }

    /// Notes that the thread has released a lock. If that was its last one, the postponed actions run.
    package static func leave() {
        let held = unsafe cposix_held_locks_of_thread()
        unsafe held.pointee.count -= 1
        guard unsafe held.pointee.count == 0, let pointer = unsafe held.pointee.postponed else { return }
        unsafe held.pointee.postponed = nil
        let postponed = unsafe Unmanaged<Postponed>.fromOpaque(pointer).takeRetainedValue()
        for action in postponed.actions { action() }
    }

    /// Keeps an action until the thread, which must hold a lock, has released all of them.
    package static func postpone(_ action: @escaping () -> Void) {
        let held = unsafe cposix_held_locks_of_thread()
        let pointer = unsafe held.pointee.postponed ?? Unmanaged.passRetained(Postponed()).toOpaque()
        unsafe held.pointee.postponed = pointer
        unsafe Unmanaged<Postponed>.fromOpaque(pointer).takeUnretainedValue().actions.append(action)
    }
}
