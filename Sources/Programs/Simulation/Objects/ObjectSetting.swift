import ObjectStore
import SchedulerCore
import TaskModel

/// What a seed draws for a whole run of the world of objects. Sizes are in bytes.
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
    /// For what is drawn apart from all other numbers. With this one, the seeds that have found bugs in a
    /// plain cluster get a plain cluster.
    private static let salt: UInt64 = 10_544 << 32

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

    init(_ options: SimulationOptions, _ random: inout RandomNumbers) {
        isBroadcast = random.happens(20)
        let isPlain = isBroadcast
        var apart = RandomNumbers(seed: options.seed ^ Self.salt)
        isDurable = apart.happens(400) && !isPlain
        hasTransfers = apart.happens(250) && !isPlain
        workers = isPlain ? 24 : options.nodes > 8 ? options.nodes : random.number(1...options.nodes)
        objectBytesMin = random.element(of: [4_096, 4_096, 6_000])
        chunkBytes = random.element(of: [2_500, 4_096, 64_000])
        let ample = Self.ampleBytes
        memorySizes =
            isPlain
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
        runTimeMax = .microseconds(random.element(of: [50, 5_000, 200_000]))
        hasShortWindow = !isPlain && random.happens(150)
        oddness = random.element(of: [0, 40, 150])
        isLineageAShare = apart.happens(500) && !isDurable && (1..<Limits.lineageBytesMax) ~= lineageBytesMax
        let isQuick = !isTight && max(delayMax, diskDelayMax, runTimeMax) <= .milliseconds(5)
        let hasLongChain = apart.happens(300) && isQuick && oddness == 0 && !hasGiants && !isPlain
        longChain = hasLongChain ? Limits.lineageDepthMax + apart.number(-8...16) : 0
        lineageDepthMax = apart.happens(200) && !hasLongChain ? apart.number(1...3) : Limits.lineageDepthMax
        replicas = apart.element(of: [2, 2, 3, 4, Limits.replicasMax])
        hasTickets = hasTransfers && apart.happens(700)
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

    var summary: String { "\(self)" }
}
