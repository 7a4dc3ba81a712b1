import TaskModel

/// Where this scheduler stands between the previous leader and the next one.
struct Takeover: ~Copyable {
    /// Whether the store has not yet confirmed that this scheduler continues from a previous one. Nothing is
    /// placed until then, or the next scheduler could use the same attempt numbers again.
    private var awaitsRestart = false
    /// See `Handover.swift`.
    private var isHandingOver = false
    /// Whether workers of the previous scheduler may still return; see `Adoption.swift`.
    private(set) var awaitsWorkers = false
    /// For tasks whose current attempt was adopted, the number after which their next attempts continue.
    private(set) var attemptsBeforeAdoption: [TaskHandle: UInt32] = [:]
    /// Attempts whose clients have returned before their workers, and have reported a wait.
    private var waits: Set<BlockedAttempt> = []

    var mayPlace: Bool { !awaitsRestart && !isHandingOver }

    mutating func begin(awaitsWorkers: Bool) { (awaitsRestart, self.awaitsWorkers) = (true, awaitsWorkers) }
    mutating func restartRecorded() { awaitsRestart = false }
    mutating func workersReturned() { (awaitsWorkers, waits) = (false, []) }
    mutating func handOver() { isHandingOver = true }

    mutating func adopt(_ task: TaskHandle, insteadOf last: UInt32) { attemptsBeforeAdoption[task] = last }

    mutating func noteWait(_ attempt: BlockedAttempt) { waits.insert(attempt) }

    /// Returns whether the attempt was noted.
    @discardableResult mutating func endWait(_ attempt: BlockedAttempt) -> Bool {
        waits.remove(attempt) != nil
    }

    /// The number after which the task's attempts continue; nil unless its attempt was adopted.
    @inline(__always) mutating func endAdoption(of task: @autoclosure () -> TaskHandle) -> UInt32? {
        attemptsBeforeAdoption.isEmpty ? nil : attemptsBeforeAdoption.removeValue(forKey: task())
    }
}
