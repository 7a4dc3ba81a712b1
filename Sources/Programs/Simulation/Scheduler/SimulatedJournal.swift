import StateStore
import TaskModel

/// The store of a cluster that has one scheduler at a time. It may take its time, and keeps what it has when
/// its scheduler crashes. It renews no lease, so the world can come to rest.
final class SimulatedJournal: CommitStore {
    let lease: Interval? = nil
    let pollDescriptor: Int32? = nil
    private(set) var commits: [[UInt8]] = []
    private(set) var epoch: UInt64 = 1
    private unowned let world: World
    /// Each snapshot replaces a number of commits.
    private var snapshots: [(commits: [[UInt8]], covers: Int)] = []
    private var unread: ArraySlice<[UInt8]> = []
    /// How many commits the present scheduler has found, how many it was told are safe, and how many are.
    private var (found, told, synced) = (0, 0, 0)
    private var leads = false
    private var busyUntil = Instant.origin

    init(_ world: World) { self.world = world }

    var durability: Durability { world.setting.durability }
    var wantsSnapshot: Bool {
        durability != .none && !world.faults.isOver && world.random.happens(world.setting.snapshotsPerMille)
    }
    /// The last snapshot, and what a new scheduler would read if all that was appended were stored.
    var snapshot: [[UInt8]] { snapshots.last?.commits ?? [] }
    var state: [[UInt8]] { snapshot + commits[(snapshots.last?.covers ?? 0)...] }

    func next(now: Instant) -> StateEvent? {
        if let commit = unread.popFirst() { return .read(commit) }
        guard exchange(&leads, with: true) else { return .leads(Epoch(epoch)) }
        return exchange(&told, with: synced) < synced ? .written(UInt64(synced - found)) : nil
    }

    func append(_ commit: [UInt8]) {
        commits.append(commit)
        world.tell { try $0.observe(.appended(commit)) }
        let delayMax =
            world.faultOccurs(.slowStore) ? world.faults.storeDelayMax : world.setting.storeDelayMax
        if delayMax == .zero, synced == commits.count - 1 { return sync(commits.count) }
        busyUntil = max(busyUntil, world.now + world.upTo(delayMax))
        world.plan(at: busyUntil) { [self, count = commits.count, epoch] in
            guard epoch == self.epoch else { return }
            sync(count)
            world.leader?.wake()
        }
    }

    private func sync(_ count: Int) {
        synced = count
        world.tell { try $0.observe(.synced(commits: count)) }
    }

    func replace(with snapshot: [[UInt8]]) {
        if StoredState.isSmall(state) {
            world.compare(snapshot: StoredState(snapshot), with: StoredState(state))
        }
        if let stored = snapshots.lastIndex(where: { $0.covers <= synced }) { snapshots.removeFirst(stored) }
        snapshots.append((snapshot, commits.count))
    }

    func close() {}

    /// The scheduler has crashed. What is safe is there, and an arbitrary part of the rest.
    func crash() {
        let count = world.random.number(synced...commits.count)
        if count < commits.count { world.count(object: .commitsLost) }
        commits.removeSubrange(count...)
        snapshots.removeAll { $0.covers > count }
        unread = state[...]
        if leads { epoch += 1 }
        (found, told, synced, leads) = (count, count, count, false)
    }
}
