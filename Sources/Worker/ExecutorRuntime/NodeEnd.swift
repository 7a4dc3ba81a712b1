// Slurm and systemd end a node with a signal to each of its processes. A program that a task has started
// then fails, or ends early with status 0, and neither is the outcome of the task. The executor gets the
// signal too, so the attempt is lost: an executor of functions dies of it, and one of commands notes it.
//
// The signals are sent one by one, and by Slurm to children first. So an executor whose program has ended
// waits a moment for its own.

internal import Glibc
internal import Posix
internal import Synchronization
package import TaskModel

extension ExecutorLimits {
    /// A shorter attempt does not wait for a signal, and pays for no look at its children.
    static let signalWaitRunMin = Interval.milliseconds(20)
    /// Many time slices, in case the sender of the signals has lost its processor.
    static let signalWaitMax = Interval.milliseconds(250)
    /// What the wait may add to an attempt that shows no sign of trouble.
    static let signalWaitPercent: Int64 = 5
}

package enum NodeEnd {
    private static let foreignSignal = Atomic<Int32>(0)
    private static let wasContinued = Atomic(false)
    private static let knownChildren = Atomic(0)

    /// Makes this process survive the signals that end a node, and note those from outside its session. A
    /// script's `kill 0` is from inside.
    package static func noteSignals() {
        // A handler must not be the first to use the variables.
        forgetSignals()
        var action = sigaction()
        action.sa_flags = SA_SIGINFO | SA_RESTART
        // Safe: the kernel passes a valid record, and the handler takes no lock.
        unsafe action.__sigaction_handler.sa_sigaction = { number, record, _ in
            let before = errno
            let sender = unsafe record?.pointee._sifields._kill.si_pid ?? 0
            if number == SIGCONT {
                NodeEnd.wasContinued.store(true, ordering: .relaxed)
            } else if sender == 0 || getsid(sender) != getsid(0) {
                NodeEnd.foreignSignal.store(number, ordering: .relaxed)
            }
            errno = before
        }
        // `scancel` sends SIGCONT ahead.
        for number in [SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGCONT] { unsafe sigaction(number, &action, nil) }
    }

    package static func forgetSignals() {
        foreignSignal.store(0, ordering: .relaxed)
        wasContinued.store(false, ordering: .relaxed)
    }

    /// The signal that was noted since `forgetSignals`. If a child has ended, it waits a moment for one.
    @discardableResult package static func awaitSignal(ran: Interval, hasFailed: Bool) -> Int32? {
        if ran >= ExecutorLimits.signalWaitRunMin, hasChildEnded() {
            let isSuspect = hasFailed || wasContinued.load(ordering: .relaxed)
            let percent = isSuspect ? 100 : ExecutorLimits.signalWaitPercent
            let share = Interval(nanoseconds: ran.nanoseconds / 100 * percent)
            let deadline = MonotonicClock.now + min(share, ExecutorLimits.signalWaitMax)
            while foreignSignal.load(ordering: .relaxed) == 0, MonotonicClock.now < deadline { usleep(500) }
        }
        let number = foreignSignal.load(ordering: .relaxed)
        return number == 0 ? nil : number
    }

    /// Since the last call. A child that is reaped adds its page faults, and `waitid` shows one that is not.
    private static func hasChildEnded() -> Bool {
        var usage = rusage()
        var zombie = unsafe siginfo_t()
        unsafe getrusage(RUSAGE_CHILDREN.rawValue, &usage)
        unsafe waitid(P_ALL, 0, &zombie, WEXITED | WNOHANG | WNOWAIT)
        let mark = unsafe usage.ru_minflt &+ Int(zombie._sifields._kill.si_pid) << 32
        return knownChildren.exchange(mark, ordering: .relaxed) != mark
    }
}
