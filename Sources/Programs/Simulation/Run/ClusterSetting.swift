import ObjectStore
import SchedulerCore
import SchedulerServer
import SessionCore
import SessionTransport
import TaskModel
import WorkerServer

/// The cluster of one seed. It suits every workload as it is drawn. A workload that is alone may change much
/// of it, to reach the states of its feature more often.
struct ClusterSetting {
    /// Longer than any run.
    static let never = Interval.seconds(100_000)
    static let leaderLease = Interval.seconds(2)

    var durability = Durability.redis
    var schedulers: Int
    var scheduler = SchedulerConfiguration(name: "", addresses: [])
    var acceptor = AcceptorConfiguration(addresses: [], epoch: Epoch(0))
    /// Whether the scheduler learns of the end of each client, as it does on one machine.
    var isLocal = false
    /// Without heartbeats, code runs only when something arrives or it has asked for a turn, which reveals a
    /// missing wake-up. No lease ends then, so the world ends the sessions of absent peers.
    var hasHeartbeats: Bool
    /// Whether the clock of one scheduler is so slow that its lease ends before it knows.
    var hasBrokenClock: Bool
    /// Whether each entry is a commit, so that a crash can separate any two.
    var splitsCommits: Bool
    var snapshotsPerMille: Int
    /// Whether results and services have hardly any memory.
    let hasLittleRoom: Bool

    var workers: [WorkerOffer]
    var worker = WorkerConfiguration(scheduler: "", slots: 1, python: "", executor: "", bridge: "")
    /// Whether workers bring their attempts to the next scheduler of a durable cluster.
    var workersKeepWork = true
    /// Replaces the policy of the acceptor for the links of workers.
    var workerPolicy: SessionPolicy?
    /// Whether some sessions have processes that serve nobody else.
    var hasOwners = false
    /// Makes the object store of a worker with this offer, or for nil that of a scheduler.
    var makeStore: (WorkerOffer?) -> AuditedStore? = { _ in nil }
    /// Those of the stores that nodes have if `makeStore` gives them none. With nil, no value is an object.
    var plainStores: StoreSettings?

    var latency: ClosedRange<Interval>
    /// The longest time from an arrival to a scheduler's turn. Frames that arrive meanwhile share the turn.
    var turnDelayMax: Interval
    var storeDelayMax: Interval
    /// The time from an event to the turn of a worker. A slow worker reports several attempts together.
    var workerReaction = Interval.microseconds(30)
    /// The maximum latency of a message from a worker to its executor.
    var socketDelay = Interval.microseconds(60)
    var executorStart = Interval.milliseconds(5)...Interval.milliseconds(80)
    var runTimeMax: Interval

    var waves: Int
    /// Clients and faults act for this time in each wave, or until the run has so many events.
    var waveLength: Interval
    var stepsMax = Int.max
    /// The faults that occur by chance. Each seed enables some of them.
    var chanceFaults: [Fault] = []
    /// Each wave has a few of these. A fault is contained as often as its weight.
    var waveFaults: [Fault] = []
    /// A fault lasts up to one of these times.
    var disturbances: [Interval] = [.seconds(1), .seconds(10)]
    /// How long a worker is gone after its process has ended.
    var absence = Interval.milliseconds(50)...Interval.seconds(1)
    /// Whether an executor may hang at its start. Nothing else may happen for a minute then.
    var mayHangAtStart = true
    /// How often a task has each unusual property, and a client interferes, in thousandths.
    var oddness: Int

    init(_ options: SimulationOptions, _ random: inout RandomNumbers) {
        schedulers = random.number(2...3)
        hasHeartbeats = random.happens(options.workloads.count > 1 ? 500 : 200)
        hasBrokenClock = options.faults == .heavy && random.happens(200)
        splitsCommits = random.happens(500)
        snapshotsPerMille = random.element(of: [0, 20, 200])
        hasLittleRoom = options.workloads.count == 1 && random.happens(100)
        workers = (0..<(options.nodes > 8 ? options.nodes : random.number(1...options.nodes))).map { _ in
            WorkerOffer(slots: random.number(1...3), spares: random.below(2))
        }
        turnDelayMax = .milliseconds(random.element(of: [1, 10, 50]))
        latency = .microseconds(1)...turnDelayMax
        storeDelayMax = .milliseconds(random.element(of: [1, 30, 200]))
        runTimeMax = .milliseconds(random.element(of: [2, 100, 1_000, 5_000]))
        waves = random.number(2...3)
        waveLength = (turnDelayMax * 4 + runTimeMax + storeDelayMax) * 3
        oddness = random.element(of: [0, 50, 200])
        if hasHeartbeats { chanceFaults = [.loss, .reordering, .duplication] }
        scheduler.core.unservableGrace = nil
        scheduler.core.dropsPerTurnMax = random.element(of: [3, Limits.dropsPerTurnMax])
        scheduler.functionsRemovedMin = 1
        scheduler.mayRunAtOnce = options.seed.isMultiple(of: 2)
        scheduler.requirementsKeptMin = 0
        scheduler.resultsRetention = .seconds(random.element(of: [1, 20]))
        acceptor.clientLease = Limits.workerLease
        worker.giveUpAfter = nil
    }

    /// Derives the rest, after the workloads have made their changes.
    mutating func complete() {
        if durability != .redis { (schedulers, hasBrokenClock) = (1, false) }
        if splitsCommits, durability != .none { scheduler.commitBytes = 0 }
        worker.scheduler = (0..<schedulers).map { "inproc://scheduler\($0)" }.joined(separator: ",")
        if hasHeartbeats { return }
        chanceFaults = []
        acceptor.heartbeat = Self.never
        acceptor.policy.heartbeat = Self.never
        worker.reportInterval = Self.never
        let lease = Self.never * 5
        (acceptor.clientLease, acceptor.clientLeaseMax, acceptor.workerLease) = (lease, lease, lease)
        acceptor.policy.silenceMax = lease
    }

    /// The longest time from a request to its durable answer.
    var roundTrip: Interval { latency.upperBound * 2 + turnDelayMax + storeDelayMax * 2 }

    var summary: String {
        "\(workers.count) workers, \(schedulers) schedulers, durability \(durability.rawValue), heartbeats "
            + "\(hasHeartbeats), broken clock \(hasBrokenClock), round trip \(roundTrip.inMilliseconds) ms"
    }
}
