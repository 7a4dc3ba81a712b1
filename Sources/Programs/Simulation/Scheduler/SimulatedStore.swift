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
    /// All facts of a durable store, and the number of the last fact in each commit.
    private(set) var facts: [Fact] = []
    private var numbers: [UInt64] = []
    private(set) var log = CommitLog()
    /// Whether the scheduler crashes in this turn.
    private(set) var isSchedulerDying = false

    init(world: World, isDurable: Bool) {
        self.world = world
        self.isDurable = isDurable
        splitsCommits = isDurable && world.options.seed % 2 == 0
        snapshotsPerMille = isDurable ? [0, 2, 20][Int(world.options.seed % 3)] : 0
    }

    var durability: Durability { isDurable ? .journal : .none }
    let lease: Interval? = nil
    let pollDescriptor: Int32? = nil
    var wantsSnapshot: Bool { world.random.happens(snapshotsPerMille) }

    func next(now: Instant) -> StateEvent? { log.next { numbers[$0] <= recordedUpTo } }

    func append(_ commit: [UInt8]) {
        let before = numbers.last ?? 0
        let number = splitsCommits ? lastFact(in: commit, after: before) : lastNumber
        log.append(commit)
        numbers.append(number)
        if !world.faultOccurs(.slowStore), before <= recordedUpTo { store(upTo: number) }
    }

    func replace(with snapshot: [[UInt8]]) { log.replace(with: snapshot) }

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
        numbers.removeAll { $0 > limit }
        log.restart(keeping: numbers.count)
        let last = max(numbers.last ?? 0, recordedUpTo)
        facts.removeLast(Int(lastNumber - last))
        (lastNumber, recordedUpTo, handedOver) = (last, last, last)
        pending.removeAll()
        voidRequests = requests
        isSchedulerDying = false
    }
}
