// What a seed chooses for the workload of tasks: its size, its speed, and the features that are used.

import SchedulerCore
import SchedulerServer
import SessionCore
import SessionTransport
import TaskModel
import WorkerCore
import WorkerServer

/// The features that clients and operators may use. Each seed enables some of them.
enum Feature: UInt8, CaseIterable, BitwiseCopyable {
    case swiftTasks, graphs, failures, retries, notIdempotent, priorities, timeouts, stubborn
    case backoff, deadlines
    case cancels, weakCancels, earlyRelease, duplicates, overrun, sessionChanges, drains, smallWindows
    case resources, scarceCpus, labels, spread, unservable, contest
    case largeValues, initializers, functionsForgotten, chains, endless, nested
    case lateWorkers, patientClients, opaqueValues
    /// The store is durable, so the scheduler may crash.
    case durable
    /// Processes that run several attempts at once, sessions whose processes serve nobody else, and workers
    /// on which only few attempts may wait for their own tasks.
    case seats, owners, fewWaiting
    /// Workers that represent other engines.
    case engines
}

struct Setting {
    private var features: [Bool]
    private(set) var workers: [WorkerOffer] = []
    /// What some tasks ask for, in addition to an executor.
    private(set) var requests: [PlacementRequest] = []
    /// A request that only one task at a time can have. Some tasks with it wait for others that need it. Nil
    /// if tasks that wait may have any request, and those that they wait for ask for nothing.
    private(set) var keptWhileWaiting: PlacementRequest?
    /// Other engines, by number.
    private(set) var engines: [Engine] = []
    private(set) var recipes: [Recipe] = []
    /// The contest that follows when everything else has ended.
    private(set) var contest: Contest?
    let theme: Theme
    let strategy: PlacementStrategy
    /// How long a task that no worker can run may wait. Nil: forever. Zero: it is refused when it arrives.
    let unservableGrace: Interval?

    /// Workers that the operator announced before they joined.
    private(set) var expected: [WorkerOffer] = []
    let clients: Int
    /// The maximum number of unfinished tasks that a client has, and that the scheduler allows.
    let tasksAtOnce: Int
    let sessionTasksMax: Int
    /// The mean time between two actions of a client.
    let tempo: Interval
    /// The mean run times of the functions, by number.
    let durations: [Interval]
    var policy = SessionPolicy()
    /// Some leases are short, so that many pauses and partitions are longer.
    let workerLease: Interval
    let clientLease: Interval
    /// How long a worker that has lost its scheduler lets its tasks run.
    let giveUpAfter: Interval
    /// The maximum latency of a message between a worker and its executor.
    let socketDelay: Interval
    /// How many tasks and edges of closed sessions the scheduler drops per turn.
    let dropsPerTurnMax: Int
    /// How many bytes of values each worker may hold.
    let heldValuesBytesMax: Int
    /// How many attempts of a worker may wait for tasks that they submitted.
    private(set) var waitingMax = Limits.waitingAttemptsMax
    /// How many functions are removed before the number of one is used again.
    let functionsRemovedMin: Int
    /// The time from an event to the turn of a worker that handles it. A slow worker reports several
    /// attempts together.
    let workerReaction: Interval
    /// The sizes of large values.
    let valueSizes: [UInt32]

    init(nodes: Int, isAlone: Bool, random: inout RandomNumbers) {
        // Some situations require several features at once, so some seeds enable most of them.
        let share = random.element(of: [300, 500, 800])
        let theme = isAlone ? Theme.draw(nodes: nodes, &random) : .shared
        self.theme = theme
        features = Feature.allCases.map { feature in
            random.happens(share) && !theme.never.contains(feature) || theme.always.contains(feature)
        }
        if theme == .engines, random.happens(500) { features[Int(Feature.durable.rawValue)] = true }
        // Tasks that wait for others need a cluster that is not drained.
        if features[Int(Feature.nested.rawValue)], random.happens(500) {
            features[Int(Feature.drains.rawValue)] = false
        }
        strategy = random.element(of: PlacementStrategy.allCases)
        let graces: [Interval?] =
            theme.isDense
            ? [.seconds(3), nil] : [.milliseconds(300), .seconds(3), Limits.unservableGrace, .zero, nil]
        unservableGrace = random.element(of: graces)
        let count = nodes <= 8 ? random.number((theme == .engines ? 3 : 1)...nodes) : nodes
        let isContest = features[Int(Feature.contest.rawValue)] && nodes <= 8 && random.happens(600)
        let clientsMost = theme == .chains ? 1 + random.below(2) : 3
        clients = nodes <= 8 ? random.number((isContest ? 2 : 1)...clientsMost) : max(3, nodes / 20)
        let perClient = max(1, count / clients)
        let counts = theme == .engines ? [40] : [3, 12, 40]
        tasksAtOnce = theme.tasksAtOnce ?? random.element(of: counts) * max(1, perClient / 2)
        let isOverrun = features[Int(Feature.overrun.rawValue)] && random.happens(600)
        sessionTasksMax = isOverrun ? tasksAtOnce * 2 / 3 + 1 : 100_000
        let tempos = nodes <= 8 ? [200, 3_000, 40_000, 400_000] : [200, 3_000, 20_000]
        let tempo = Interval.microseconds(Int64(random.element(of: theme.tempos ?? tempos)))
        self.tempo = theme.isDense ? tempo : Interval(nanoseconds: tempo.nanoseconds / Int64(perClient))
        let isShort = features[Int(Feature.chains.rawValue)]
        let scales: [Int64] =
            isShort ? [20, 200, 200, 1_500, 80_000] : [20, 200, 1_500, 12_000, 80_000, 400_000]
        durations = (0..<TaskGenerator.functions).map { _ in
            .microseconds(random.element(of: theme.durations ?? scales))
        }
        socketDelay = .microseconds(
            random.element(of: theme.isDense ? [60, 1_500, 1_500] : [60, 60, 1_500]))
        // Clients with many tasks leave many behind, whose slots are busy until then.
        dropsPerTurnMax = random.element(of: [theme == .engines ? 7 : 1, 7, Limits.dropsPerTurnMax])
        // Tasks wait long for an engine, and short leases would fill that time with heartbeats.
        let leases: [Interval] = theme == .engines ? [] : [.milliseconds(1_000), .milliseconds(300)]
        workerLease = theme.workerLease ?? random.element(of: [Limits.workerLease] + leases)
        clientLease = random.element(of: [Limits.clientLease] + leases)
        giveUpAfter = random.element(of: [.milliseconds(100), .seconds(3), Limits.giveUpAfter])
        // A durable store copies each value, which would take most of the time of a run with the largest
        // ones.
        let isDurable = features[Int(Feature.durable.rawValue)]
        heldValuesBytesMax =
            isDurable ? 300_000 : random.element(of: [1_000_000, 8_000_000, Limits.heldValuesBytesMax])
        functionsRemovedMin = random.element(of: [0, 0, 10, Limits.endedTasksKeptMax])
        workerReaction = random.element(of: [.microseconds(30), .microseconds(30), .milliseconds(3)])
        valueSizes =
            isDurable
            ? [100, 5_000, 70_000]
            : random.element(of: [
                [100, 5_000, 100_000, 3_000_000], [5_000, 300_000], [100, 9_000_000],
            ])
        drawPolicy(&random)
        if has(.engines), !isContest { engines = (0...Engine.count).map { Engine(number: $0, &random) } }
        if has(.fewWaiting) { waitingMax = random.element(of: [1, 2, 5]) }
        drawWorkers(count, &random)
        for recipe in Recipe.allCases where !theme.isDense && recipe.isPossible(in: self) {
            if random.happens(recipe == .nestedTogether ? 900 : 400) { recipes.append(recipe) }
        }
        keptWhileWaiting = requests.first { isKeptWhileWaiting($0) }
        if isContest { contest = Contest(self, &random) }
    }

    private mutating func drawPolicy(_ random: inout RandomNumbers) {
        let shortest = min(workerLease, clientLease).nanoseconds / 3
        policy.heartbeat = min(policy.heartbeat, Interval(nanoseconds: shortest))
        if has(.smallWindows) {
            policy.unacknowledgedFramesMax = random.element(of: [2, 5, 20, Limits.unacknowledgedFramesMax])
            policy.acknowledgeFrames = random.element(of: [1, 4, Limits.acknowledgeFrames])
            policy.unacknowledgedBytesMax = random.element(of: [500, 4_000, Limits.unacknowledgedBytesMax])
        }
        // Each of the largest values fills a frame, so that a link is full again after a few of them.
        if has(.largeValues), valueSizes.contains(9_000_000) { policy.unacknowledgedFramesMax = 2 }
    }

    private mutating func drawWorkers(_ count: Int, _ random: inout RandomNumbers) {
        for number in 0..<count {
            let slots = random.element(of: theme == .engines ? [2, 4, 8] : [1, 1, 2, 3, 4, 8])
            let kinds = number == 0 || theme == .engines ? 0 : random.below(4)
            let spares = random.below(2)
            let (amounts, labels) = PlacementRequest.offer(slots: slots, isFirst: number == 0, self, &random)
            var traits = KindTable<ExecutorTraits?>(repeating: nil)
            if kinds != 1 { traits[.python] = .python(spares: spares) }
            if kinds != 2 { traits[.swift] = .swift }
            if has(.seats) {
                for kind in ExecutorKind.allCases { traits[kind]?.capacity = random.number(1...4) }
            }
            var worker = WorkerOffer(slots: slots, kinds: traits, amounts: amounts, labels: labels)
            if !engines.isEmpty, number > 0, traits[.python] != nil, number == 1 || random.happens(500) {
                let isFirst = theme == .engines && number <= Engine.count
                worker.engine = UInt8(isFirst ? number : random.number(1...Engine.count))
                if theme == .engines { worker.labels |= Engine.label(worker.engine) }
                worker.kinds[.swift] = nil
                worker.amounts = Amounts(cpus: slots)
            }
            workers.append(worker)
        }
        requests = PlacementRequest.draw(for: workers, self, &random)
        workers[smallestWorker].labels |= PlacementRequest.labelOfOne
        let latest: Interval = random.element(of: [.milliseconds(40), .seconds(1), .seconds(20)])
        for (place, worker) in workers.enumerated() {
            let isLate = has(.lateWorkers) && random.happens(300)
            if isLate { workers[place].lateness = random.interval(.zero, latest) }
            if isLate, random.happens(500) { expected.append(worker) }
        }
    }

    private func isKeptWhileWaiting(_ request: PlacementRequest) -> Bool {
        guard has(.nested), !has(.drains), engines.isEmpty, unservableGrace != nil, !isExpected(request)
        else { return false }
        let able = workers.filter { $0.serves(.python, request) }
        return able.count == 1
            && Amounts.Kind.allCases.contains { kind in
                kind != .cpu && request.amounts[kind] * 2 > able[0].amounts[kind]
            }
    }

    /// The worker with the fewest slots for Python tasks.
    private var smallestWorker: Int {
        let rooms = workers.map { $0.room(for: PlacementRequest()) }
        return rooms.indices.min { (rooms[$0] == 0 ? .max : rooms[$0]) < (rooms[$1] == 0 ? .max : rooms[$1]) }
            ?? 0
    }

    /// Whether an announced worker might run the task. Announced workers count as having all kinds of
    /// executors.
    func isExpected(_ request: PlacementRequest) -> Bool {
        expected.contains { $0.amounts.missing(for: request.amounts) == nil && $0.suits(request) }
    }

    /// Whether such a task is neither run nor refused, no matter how long it waits.
    func waitsForever(_ spec: TaskSpec) -> Bool {
        if workers.contains(where: { $0.serves(spec.kind, spec.request) }) { return false }
        return unservableGrace == nil || isExpected(spec.request)
    }

    /// Makes the cluster the one that this seed has chosen.
    func apply(to cluster: inout ClusterSetting, _ options: SimulationOptions) {
        cluster.durability = has(.durable) ? .journal : .none
        (cluster.hasHeartbeats, cluster.isLocal) = (true, has(.patientClients))
        cluster.snapshotsPerMille /= 10
        cluster.latency = .microseconds(40) ... .microseconds(400)
        (cluster.turnDelayMax, cluster.storeDelayMax) = (.zero, .zero)
        (cluster.waves, cluster.waveLength) = (1, ClusterSetting.never * 100)
        cluster.stepsMax = options.steps * theme.length
        cluster.chanceFaults = Fault.byChance
        cluster.disturbances =
            theme.disturbance ?? [.milliseconds(50), .seconds(2), .seconds(9), .seconds(30)]
        cluster.absence = .milliseconds(50)...theme.absence
        cluster.mayHangAtStart = !theme.isDense

        cluster.workers = workers
        // The auditor predicts each outcome exactly, which it cannot do for attempts of an earlier scheduler.
        cluster.workersKeepWork = false
        // Contests measure how fast the scheduler gives work to workers, whose processes must then serve
        // everyone.
        cluster.hasOwners = has(.owners) && contest == nil
        (cluster.workerReaction, cluster.socketDelay) = (workerReaction, socketDelay)
        // A worker does not read its executors while its link is full, so none of its timers would be exact.
        var roomy = SessionPolicy()
        (roomy.acknowledgeFrames, roomy.unacknowledgedBytesMax) = (policy.acknowledgeFrames, .max)
        cluster.workerPolicy = roomy
        cluster.worker.giveUpAfter = giveUpAfter
        cluster.worker.drainTimeout = ClusterSetting.never
        cluster.worker.reportInterval = .seconds(60)
        cluster.worker.heldValuesBytesMax = heldValuesBytesMax
        cluster.worker.waitingMax = waitingMax

        (cluster.acceptor.policy, cluster.acceptor.heartbeat) = (policy, policy.heartbeat)
        (cluster.acceptor.clientLease, cluster.acceptor.detachedClientLease) = (clientLease, clientLease)
        cluster.acceptor.workerLease = workerLease
        cluster.scheduler = scheduler
    }

    private var scheduler: SchedulerConfiguration {
        var scheduler = SchedulerConfiguration(name: "", addresses: [])
        scheduler.functionsRemovedMin = functionsRemovedMin
        if functionsRemovedMin == 0 { scheduler.requirementsKeptMin = 0 }
        scheduler.resultsRetention = .zero
        scheduler.workerLease = .zero
        scheduler.core.strategy = strategy
        scheduler.core.unservableGrace = unservableGrace
        scheduler.core.restoredGrace = .zero
        scheduler.core.dropsPerTurnMax = dropsPerTurnMax
        scheduler.core.sentValueBytesMax = heldValuesBytesMax / 2
        scheduler.expected = expected.map { offer in
            var resources: [String: UInt64] = [:]
            for kind in Amounts.Kind.allCases { resources["\(kind)"] = UInt64(offer.amounts[kind]) }
            return ExpectedOffer(
                resources: resources, labels: labelLines(offer.labels).split(separator: "\n").map(String.init)
            )
        }
        return scheduler
    }

    /// How long a task may wait because it was expected to end earlier on another backend. The estimates may
    /// contain some runs that took unusually long.
    var longestChoice: Interval { (durations.max() ?? .zero) * 20 + .seconds(1) }

    func has(_ feature: Feature) -> Bool { features[Int(feature.rawValue)] }

    var summary: String {
        let names = Feature.allCases.filter { has($0) }.map { "\($0)" }.joined(separator: " ")
        return "\(theme), \(workers.count) workers, \(clients) clients, a step of a client each "
            + "\(tempo.nanoseconds / 1_000) us, \(strategy.rawValue); features: \(names)"
            + (contest.map { ", \($0.kind)" } ?? "")
    }
}
