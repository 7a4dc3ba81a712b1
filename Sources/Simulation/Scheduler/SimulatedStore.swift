import SchedulerCore
import StateStore
import TaskModel

/// A store that may take its time. If it is durable, it keeps what it has when its scheduler crashes. The
/// auditor is told when a record is stored.
final class SimulatedStore: CommitStore {
    private unowned let world: World
    let isDurable: Bool
    /// Whether each entry is a commit, so that a crash can separate any two.
    let splitsCommits: Bool
    private let snapshotsPerMille: Int
    private(set) var recordedUpTo: UInt64 = 0
    private(set) var lastNumber: UInt64 = 0
    /// The records that are not stored yet.
    private var pending: [(kind: SchedulerActionName, task: TaskID?)] = []
    private var handedOver: UInt64 = 0
    /// Requests reach the disk in their order.
    var busyUntil = Instant.origin
    /// How many of the requests on their way to the disk are of a scheduler that has crashed.
    private var requests = 0
    private var voidRequests = 0
    /// All facts of a durable store, and the commits with the number of the last fact in each.
    private(set) var facts: [Fact] = []
    private var commits: [(bytes: [UInt8], number: UInt64)] = []
    /// Each snapshot replaces a number of commits.
    private var snapshots: [(commits: [[UInt8]], covers: Int)] = []
    private var unread: ArraySlice<[UInt8]> = []
    /// How many commits the present scheduler has found, and was told are written.
    private var found = 0
    private var written = 0
    private(set) var epoch: UInt64 = 0
    private var leads = false
    /// Whether the scheduler crashes in this turn.
    private(set) var isSchedulerDying = false

    init(world: World, isDurable: Bool) {
        self.world = world
        self.isDurable = isDurable
        splitsCommits = isDurable && world.options.seed % 2 == 0
        snapshotsPerMille = isDurable ? [0, 2, 20][Int(world.options.seed % 3)] : 0
    }

    /// What a new scheduler would read, if all that was appended were stored.
    var state: [[UInt8]] {
        let base = snapshots.last ?? ([], 0)
        return base.commits + commits[base.covers...].map(\.bytes)
    }

    var durability: Durability { isDurable ? .journal : .none }
    let lease: Interval? = nil
    let pollDescriptor: Int32? = nil
    var wantsSnapshot: Bool { world.random.happens(snapshotsPerMille) }

    func next(now: Instant) -> StateEvent? {
        if let commit = unread.popFirst() { return .read(commit) }
        guard leads else {
            (leads, written) = (true, found)
            epoch += 1
            return .leads(Epoch(epoch))
        }
        let before = written
        while written < commits.count, commits[written].number <= recordedUpTo { written += 1 }
        return written > before ? .written(UInt64(written - found)) : nil
    }

    func append(_ commit: [UInt8]) {
        let before = commits.last?.number ?? 0
        let number = splitsCommits ? lastFact(in: commit, after: before) : lastNumber
        commits.append((commit, number))
        if !world.faultOccurs(.slowStore), before <= recordedUpTo { store(upTo: number) }
    }

    func replace(with snapshot: [[UInt8]]) {
        if let stored = snapshots.lastIndex(where: { $0.covers <= written }) { snapshots.removeFirst(stored) }
        snapshots.append((snapshot, commits.count))
    }

    func close() {}

    /// Some facts have no entry, and some entries are no facts.
    private func lastFact(in commit: [UInt8], after before: UInt64) -> UInt64 {
        guard let entry = StoredEntry.all(in: commit).first,
            let index = facts[Int(before)...].firstIndex(where: entry.describes)
        else { return before }
        return UInt64(index + 1)
    }

    func keep(_ fact: Fact) { facts.append(fact) }

    func record(_ kind: SchedulerActionName, _ task: TaskID?) {
        lastNumber += 1
        pending.append((kind, task))
        // Engines need some time between two crashes to end tasks.
        let mayCrash = isDurable && (world.setting.theme != .engines || world.random.happens(300))
        if mayCrash, world.faultOccurs(.schedulerCrash) { isSchedulerDying = true }
    }

    /// The number of attempts that have a slot on some worker, and leave once they are stored.
    var dispatchesPending: Int { pending.count { $0.kind == .recordDispatched } }

    /// Hands over what was recorded since the last call. Returns the last number, if there is any.
    func handOver() -> UInt64? {
        guard lastNumber > max(handedOver, recordedUpTo) else { return nil }
        handedOver = lastNumber
        requests += 1
        return lastNumber
    }

    /// A request has reached the disk.
    func confirm(_ number: UInt64) {
        requests -= 1
        if voidRequests > 0 {
            voidRequests -= 1
        } else {
            store(upTo: number)
        }
    }

    private func store(upTo number: UInt64) {
        guard number > recordedUpTo else { return }
        let count = Int(number - recordedUpTo)
        recordedUpTo = number
        for (kind, task) in pending[..<count] { if let task { world.auditor.stored(kind, task) } }
        pending.removeFirst(count)
    }

    /// The scheduler has crashed. What was confirmed is there, and an arbitrary part of the rest.
    func lose(_ random: inout RandomNumbers) {
        let limit = recordedUpTo + UInt64(random.below(pending.count + 1))
        commits.removeAll { $0.number > limit }
        let last = max(commits.last?.number ?? 0, recordedUpTo)
        facts.removeLast(Int(lastNumber - last))
        snapshots.removeAll { $0.covers > commits.count }
        unread = state[...]
        (found, leads) = (commits.count, false)
        (lastNumber, recordedUpTo, handedOver) = (last, last, last)
        pending.removeAll()
        voidRequests = requests
        isSchedulerDying = false
    }
}
