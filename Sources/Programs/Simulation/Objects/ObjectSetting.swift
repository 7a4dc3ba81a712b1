import ObjectStore
import SchedulerCore
import SchedulerServer
import SessionCore
import SessionTransport
import TaskModel
import WorkerServer

/// What a seed draws for a whole run of the workload of objects. Sizes are in bytes.
struct ObjectSetting {
    enum Shape: CaseIterable {
        case chains, diamonds, shuffle, fan, random
    }

    /// The largest object that fits into every store, and a size that fits only into some.
    static let ordinaryBytesMax = 12_000
    static let giantBytes = 30_000
    /// A store of this size never has to evict anything.
    static let ampleBytes = 64 << 20
    /// Far longer than a client takes to return.
    static let resultsRetention = Interval.seconds(60)

    /// One value goes to many equal workers over equal links, and nothing else happens.
    let isBroadcast: Bool
    /// The scheduler has a durable store, and may crash.
    let isDurable: Bool
    /// Clients send and get objects in chunks, as they do over TCP.
    let hasTransfers: Bool
    /// They also fetch them at the chunk ports of stores.
    let hasTickets: Bool
    let workers: Int
    let objectBytesMin: Int
    let chunkBytes: Int
    let memorySizes: [Int]
    /// The disks are small or missing, so tasks may have to wait until the client releases values.
    let isTight: Bool
    let hasGiants: Bool
    let hasEmbedded: Bool
    let hasStoreless: Bool
    let lineageBytesMax: Int
    /// Whether that follows from the size of the scheduler's store, of which it is a sixteenth.
    let isLineageAShare: Bool
    let lineageDepthMax: Int
    /// The number of steps of the first graph, if that is a chain about as long as a lineage may be; or 0.
    let longChain: Int
    /// How many copies tasks ask for, if they do.
    let replicas: Int
    let strategy: PlacementStrategy
    let delayMax: Interval
    let diskDelayMax: Interval
    let runTimeMax: Interval
    /// Whether links are blocked after a few frames.
    let hasShortWindow: Bool
    /// In thousandths: how many tasks have special options, and how often a client interferes.
    let oddness: Int

    /// - Parameter cluster: the cluster that other workloads share; nil if there are none.
    init(_ options: SimulationOptions, sharing cluster: ClusterSetting?, _ random: inout RandomNumbers) {
        isBroadcast = cluster == nil && random.happens(20)
        let isPlain = isBroadcast || cluster != nil
        isDurable = cluster != nil || random.happens(400) && !isPlain
        hasTransfers = random.happens(250) && !isBroadcast
        workers = isBroadcast ? 24 : options.nodes > 8 ? options.nodes : random.number(1...options.nodes)
        objectBytesMin = random.element(of: [4_096, 4_096, 6_000])
        chunkBytes = random.element(of: [2_500, 4_096, 64_000])
        let ample = Self.ampleBytes
        memorySizes =
            isBroadcast
            ? [ample]
            : random.element(of: [[ample], [100_000], [40_000], [16_000, 40_000], [16_000, 60_000, ample]])
        isTight = !isPlain && random.happens(150)
        hasGiants = !isPlain && random.happens(100)
        hasEmbedded = !isPlain && random.happens(200)
        hasStoreless = !isPlain && random.happens(250)
        lineageBytesMax =
            random.happens(250) ? random.element(of: [0, 15_000, 60_000]) : Limits.lineageBytesMax
        strategy = random.happens(600) ? .combined : random.element(of: PlacementStrategy.allCases)
        delayMax = .microseconds(random.element(of: [100, 2_000, 30_000]))
        diskDelayMax = .microseconds(random.element(of: [100, 5_000, 100_000]))
        runTimeMax = cluster?.runTimeMax ?? .microseconds(random.element(of: [50, 5_000, 200_000]))
        hasShortWindow = !isPlain && random.happens(150)
        oddness = random.element(of: [0, 40, 150])
        isLineageAShare = random.happens(500) && !isDurable && (1..<Limits.lineageBytesMax) ~= lineageBytesMax
        let isQuick = !isTight && max(delayMax, diskDelayMax, runTimeMax) <= .milliseconds(5)
        let hasLongChain = random.happens(300) && isQuick && oddness == 0 && !hasGiants && !isPlain
        longChain = hasLongChain ? Limits.lineageDepthMax + random.number(-8...16) : 0
        lineageDepthMax = random.happens(200) && !hasLongChain ? random.number(1...3) : Limits.lineageDepthMax
        replicas = random.element(of: [2, 2, 3, 4, Limits.replicasMax])
        hasTickets = hasTransfers && random.happens(700)
    }

    /// The time in which the clients and faults of a wave act.
    var waveLength: Interval { (delayMax * 8 + runTimeMax + diskDelayMax) * 4 }
    /// How long a new leader waits for workers. It is far more than the round trips of their return.
    var workerLease: Interval { waveLength }

    /// Whether a store may be unable to take an object, however long one waits.
    var mayLackRoom: Bool { isTight || hasGiants }

    func store(_ random: inout RandomNumbers, hasLargeDisk: Bool = false) -> StoreSettings {
        var settings = StoreSettings(
            memoryMax: random.element(of: memorySizes), spillFolder: "disk",
            spillMax: isTight && !hasLargeDisk ? random.element(of: [0, 30_000, 100_000]) : 1 << 30)
        (settings.objectBytesMin, settings.chunkBytes) = (objectBytesMin, chunkBytes)
        settings.ticketBytesMin = objectBytesMin / 2
        return settings
    }

    func offer(_ random: inout RandomNumbers) -> WorkerOffer {
        var offer = WorkerOffer(slots: isBroadcast ? 1 : random.number(1...3))
        offer.transport = isBroadcast || random.happens(600) ? .tcp : .ipc
        offer.hasStore = !hasStoreless || random.happens(600)
        return offer
    }

    /// Gives the scheduler its limits for objects and their lineage.
    func apply(to scheduler: inout SchedulerConfiguration, _ random: inout RandomNumbers) {
        scheduler.objects = store(&random)
        // The budget for lineage is a share of this, and would be nothing with such small stores.
        scheduler.objects.memoryMax = isLineageAShare ? 16 * lineageBytesMax : Limits.lineageBytesMax
        if !isLineageAShare { scheduler.core.lineageBytesMax = lineageBytesMax }
        scheduler.core.lineageDepthMax = lineageDepthMax
        scheduler.core.smallLineagesBytesMax = 0
        scheduler.core.strategy = strategy
        scheduler.core.sentValueBytesMax = random.element(of: [20_000, 1 << 20])
    }

    /// Makes the cluster one that comes to rest, and in which the auditor knows the cause of each loss.
    func apply(to cluster: inout ClusterSetting, _ random: inout RandomNumbers) {
        (cluster.durability, cluster.hasHeartbeats) = (isDurable ? .journal : .none, false)
        cluster.snapshotsPerMille /= 3
        cluster.workers = (0..<workers).map { _ in offer(&random) }
        if hasEmbedded { (cluster.workers[0].transport, cluster.workers[0].hasStore) = (.inproc, true) }
        cluster.latency = isBroadcast ? .milliseconds(1) ... .milliseconds(1) : .microseconds(1)...delayMax
        cluster.turnDelayMax = isBroadcast ? .zero : delayMax
        cluster.storeDelayMax = isDurable ? delayMax * random.element(of: [0, 4, 40]) : .zero
        cluster.executorStart = .zero...delayMax
        (cluster.waveLength, cluster.disturbances) = (waveLength * 2, [waveLength])
        cluster.absence = .zero...waveLength * 4
        if isBroadcast { cluster.waves = 0 }
        cluster.scheduler.workerLease = workerLease
        cluster.scheduler.resultsRetention = Self.resultsRetention
        cluster.worker.drainTimeout = .seconds(mayLackRoom ? 10 : 200)
        cluster.worker.heldValuesBytesMax = random.element(of: [20_000, 2 << 20])
        cluster.acceptor.policy.reconnectDelayMin = .microseconds(50)
        if hasShortWindow { cluster.acceptor.policy.unacknowledgedFramesMax = 3 }
    }
}
