import StateStore
import TaskModel

/// The durable store of the state in the world of objects. Unlike `LeasedStore` it renews no lease, so the
/// world can come to rest.
final class DelayedStore: CommitStore {
    let durability = Durability.journal
    let lease: Interval? = nil
    let pollDescriptor: Int32? = nil
    private(set) var log = CommitLog()

    private unowned let world: ObjectWorld
    private let delayMax: Interval
    private let snapshotsPerMille: Int
    /// How many commits are safe.
    private var stored = 0
    private var busyUntil = Instant.origin

    init(world: ObjectWorld) {
        self.world = world
        delayMax = world.setting.delayMax * world.random.element(of: [0, 4, 40])
        snapshotsPerMille = world.random.element(of: [0, 10, 60])
    }

    var wantsSnapshot: Bool { world.random.happens(snapshotsPerMille) }

    func next(now: Instant) -> StateEvent? { log.next { $0 < stored } }

    func append(_ commit: [UInt8]) {
        log.append(commit)
        busyUntil = max(busyUntil, world.now + world.random.interval(.zero, delayMax))
        world.plan(at: busyUntil) { [self, count = log.commits.count, epoch = world.scheduler.epoch] in
            guard epoch == world.scheduler.epoch else { return }
            stored = count
            world.scheduler.wake(at: world.now)
        }
    }

    func replace(with snapshot: [[UInt8]]) {
        let difference = StoredState(snapshot).difference(from: StoredState(log.state)) {
            world.auditor.tasks[$0]?.isIdempotent == false
        }
        if let difference { world.expect(false, "a snapshot \(difference.what)", difference.task) }
        log.replace(with: snapshot)
    }

    func close() {}

    /// The leader has crashed. What is safe is there, and an arbitrary part of the rest.
    func lose() {
        stored = world.random.number(stored...log.commits.count)
        if stored < log.commits.count { world.count(.commitsLost) }
        log.restart(keeping: stored)
    }
}
