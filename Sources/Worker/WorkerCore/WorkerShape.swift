package import TaskModel

/// The configuration of a worker, which never changes.
package struct WorkerShape: Sendable, BitwiseCopyable {
    package var slots: Int
    /// The kinds of executors that it offers.
    package var kinds: KindTable<ExecutorTraits?>
    /// The number of devices (GPUs) that it offers.
    package var devices: Int
    /// How many attempts may wait for tasks that they submitted; see `BlockedAttempts.swift`.
    package var waitingMax = Limits.waitingAttemptsMax
    /// How long an executor may spend in the initializer of a session.
    package var initializerTimeout = Limits.initializerTimeout
    /// How long an executor may take to begin its next attempt.
    package var attemptTakeTimeout = Limits.attemptTakeTimeout

    package init(slots: Int, kinds: KindTable<ExecutorTraits?>, devices: Int = 0) {
        self.slots = slots
        self.kinds = kinds
        self.devices = devices
    }
}
