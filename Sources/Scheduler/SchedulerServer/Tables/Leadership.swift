import TaskModel

/// The role of this scheduler, for the parts that depend on it. `Recovery` changes it.
final class Leadership {
    enum Role { case standby, leader, retired }

    private(set) var role = Role.standby
    /// Its own epoch, which is 0 for a standby, and that of the last leader that has written to the store.
    private(set) var epoch = Epoch(0)
    private(set) var previousEpoch = Epoch(0)
    /// A temporary error of the store.
    private(set) var trouble: String?
    /// The same, once it has lasted; see `StallWatch`.
    private(set) var stall: String?
    /// No snapshot is taken before this time. Its pause would delay the peers that look for this leader.
    private(set) var settlesAt = Instant.origin
    private(set) var isStopping = false

    /// - Parameter trouble: what the store has told the last scheduler. It does so only once.
    init(trouble: String?) { self.trouble = trouble }

    var isLeader: Bool { role == .leader }
    var isRetired: Bool { role == .retired }

    func follow(_ epoch: Epoch) { previousEpoch = epoch }

    func lead(_ epoch: Epoch) {
        role = .leader
        self.epoch = epoch
    }

    func delaySnapshots(until time: Instant) { settlesAt = time }

    func note(trouble: String?) { self.trouble = trouble }

    func note(stall: String?) { self.stall = stall }

    func retire() { role = .retired }

    func beginStop() { isStopping = true }
}
