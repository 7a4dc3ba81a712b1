import TaskModel

/// What a seed chooses for a whole run in the world of failovers.
struct FailoverSetting {
    static let lease = Interval.seconds(2)
    static let workerLease = Interval.seconds(5)

    let schedulers: Int
    let workers: Int
    let linkDelayMax: Interval
    let storeDelayMax: Interval
    let runTimeMax: Interval
    let retention: Interval
    /// Whether workers report short run times, so that tasks are sent ahead and in chains.
    let seemsShort: Bool
    /// Whether each entry is a commit, so that a crash can separate any two.
    let splitsCommits: Bool
    let hasLittleRoom: Bool
    /// Whether the clock of one scheduler is so slow that its lease ends before it knows.
    let hasBrokenClock: Bool
    let snapshotsPerMille: Int
    /// How often a task has each unusual property, in thousandths.
    let oddness: Int

    init(_ options: SimulationOptions, _ random: inout RandomNumbers) {
        schedulers = random.number(2...3)
        workers = options.nodes > 8 ? options.nodes : random.number(1...options.nodes)
        linkDelayMax = .milliseconds(random.element(of: [1, 10, 50]))
        storeDelayMax = .milliseconds(random.element(of: [1, 30, 200]))
        runTimeMax = .milliseconds(random.element(of: [2, 100, 1_000, 5_000]))
        retention = .seconds(random.element(of: [1, 20]))
        seemsShort = random.happens(500)
        splitsCommits = random.happens(500)
        hasLittleRoom = random.happens(100)
        hasBrokenClock = options.faults == .heavy && random.happens(200)
        snapshotsPerMille = random.element(of: [0, 20, 200])
        oddness = random.element(of: [0, 50, 200])
    }

    /// How long clients and faults act in each wave.
    var waveLength: Interval { (linkDelayMax * 4 + runTimeMax + storeDelayMax) * 3 }
}
