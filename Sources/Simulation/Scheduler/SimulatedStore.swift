import SchedulerCore
import SchedulerServer
import TaskModel

/// A store that may take its time. If it is durable, it keeps what it has when its scheduler crashes. The
/// auditor is told when a record is stored.
final class SimulatedStore: RecordStore {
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
    /// All records of a durable store.
    private(set) var records: [StateRecord] = []
    /// What the next record is about.
    var next: (kind: SchedulerActionName, task: TaskID?)?
    /// Whether the scheduler crashes in this turn.
    private(set) var isSchedulerDying = false

    init(world: World, isDurable: Bool) {
        self.world = world
        self.isDurable = isDurable
    }

    func record(_ number: UInt64, _ record: StateRecord?) {
        guard let next, number == lastNumber + 1 else {
            return world.complain("record \(number) does not follow \(lastNumber)", next?.task)
        }
        self.next = nil
        lastNumber = number
        pending.append(next)
        if let record { records.append(record) }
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
        let last = recordedUpTo + UInt64(random.below(pending.count + 1))
        records.removeLast(Int(lastNumber - last))
        (lastNumber, recordedUpTo, handedOver) = (last, last, last)
        pending.removeAll()
        voidRequests = requests
        isSchedulerDying = false
    }
}
