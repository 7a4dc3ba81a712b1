import SchedulerCore
import StateStore
import TaskModel

/// A store that may take its time. If it is durable, it keeps what it has when its scheduler crashes. The
/// auditor is told when a record is stored.
final class SimulatedStore: CommitStore {
    private unowned let world: World
    let isDurable: Bool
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
    /// How many commits the present scheduler has found, has read, and was told are written.
    private var found = 0
    private var read = 0
    private var written = 0
    private var epoch: UInt64 = 0
    private var leads = false
    /// Whether the scheduler crashes in this turn.
    private(set) var isSchedulerDying = false

    init(world: World, isDurable: Bool) {
        self.world = world
        self.isDurable = isDurable
    }

    var durability: Durability { isDurable ? .journal : .none }
    let lease: Interval? = nil
    let pollDescriptor: Int32? = nil
    let wantsSnapshot = false

    func next(now: Instant) -> StateEvent? {
        if read < found {
            read += 1
            return .read(commits[read - 1].bytes)
        }
        guard leads else {
            (leads, written) = (true, found)
            epoch += 1
            return .leads(Epoch(epoch))
        }
        let before = written
        while written < commits.count, commits[written].number <= recordedUpTo { written += 1 }
        return written > before ? .written(UInt64(written - found)) : nil
    }

    func append(_ commit: [UInt8]) { commits.append((commit, lastNumber)) }
    func replace(with snapshot: [[UInt8]]) {}
    func close() {}

    func keep(_ fact: Fact) { facts.append(fact) }

    func record(_ kind: SchedulerActionName, _ task: TaskID?) {
        lastNumber += 1
        let number = lastNumber
        pending.append((kind, task))
        if !world.faultOccurs(.slowStore), pending.count == 1 { store(upTo: number) }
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
        (found, read, leads) = (commits.count, 0, false)
        (lastNumber, recordedUpTo, handedOver) = (last, last, last)
        pending.removeAll()
        voidRequests = requests
        isSchedulerDying = false
    }
}
