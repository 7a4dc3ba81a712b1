// The faults that can be injected. Each seed enables only some of them ("swarm testing", Groce et al. 2012),
// because a fault that is always present hides problems that only occur without it.

import TaskModel

package enum FaultLevel: String, CaseIterable, Sendable {
    case none, light, heavy
}

enum Fault: UInt8, CaseIterable, BitwiseCopyable {
    // Frames
    case loss, delay, reordering, duplication
    // Connections
    case partition, oneWayPartition, connectionCut
    // Nodes
    case workerCrash, clientCrash, longPause, slowNode, clockSkew
    /// A node pauses together with its executors, or the whole cluster pauses, as when a laptop is closed.
    case pauseWithExecutors, pauseOfAll
    // Executors
    case executorCrash, executorHang, executorStartFailure, executorBroken, memoryExceeded, poisonTask
    case executorPause, executorUnfit
    /// All executors of a worker are killed, and for some time the new ones too.
    case sickWorker
    /// A session's initializer crashes its executor.
    case initializerCrash
    /// A session's initializer never ends.
    case initializerHang
    /// No connections are accepted, for up to several minutes.
    case outage
    /// A task that kills its worker.
    case poisonForWorkers
    /// A killed process takes some time to end, as when it has much memory to release.
    case slowDeath
    /// A worker reports once more how an attempt has ended.
    case repeatedReport
    // Store
    case slowStore
    /// The scheduler crashes after any record, and a new one continues from the store.
    case schedulerCrash
    // Other engines
    /// All workers of an engine are gone at once, or it loses all that it runs for some time.
    case engineLoss, engineFailure
    // The faults from here on never occur by chance; see `ClusterSetting.waveFaults`.
    /// A peer cannot connect for a while, and usually loses its session.
    case workerCutOff, clientCutOff
    /// A scheduler crashes, steps down, pauses or loses its store.
    case leaderFailure, standbyFailure
    case workerPause, executorKill, diskFailure

    static let byChance = allCases.filter { $0.heavyPerMille > 0 }
    static let ofFailovers: [Fault] =
        Array(repeating: .leaderFailure, count: 10) + Array(repeating: .workerCutOff, count: 4) + [
            .standbyFailure, .standbyFailure, .workerCrash, .workerCrash, .clientCutOff, .clientCutOff,
            .clientCrash,
        ]

    /// The probability in thousandths at the heavy level. For `injected` faults, it is their weight among
    /// these.
    fileprivate var heavyPerMille: Int {
        switch self {
        case .loss: 50
        case .delay: 40
        case .reordering: 150
        case .duplication: 80
        case .partition, .oneWayPartition, .connectionCut: 100
        case .workerCrash: 150
        case .clientCrash: 40
        case .longPause, .slowNode, .executorPause: 80
        case .pauseWithExecutors: 200
        case .pauseOfAll: 20
        case .clockSkew: 1_000
        case .executorCrash: 40
        case .executorHang, .executorUnfit: 12
        case .initializerCrash, .initializerHang: 120
        case .outage: 60
        case .executorStartFailure: 150
        case .executorBroken, .memoryExceeded: 100
        case .poisonTask, .poisonForWorkers: 60
        case .slowDeath: 500
        case .repeatedReport: 300
        case .slowStore: 1_000
        case .schedulerCrash: 15
        case .engineLoss, .engineFailure, .sickWorker: 150
        case .workerCutOff, .clientCutOff, .leaderFailure, .standbyFailure, .workerPause, .executorKill,
            .diskFailure:
            0
        }
    }

    /// Faults that are injected into a node at a random time. All others affect a frame, a run or a start.
    static let injected: [Fault] = [
        .partition, .oneWayPartition, .connectionCut, .workerCrash, .clientCrash, .longPause,
        .pauseWithExecutors, .pauseOfAll, .slowNode, .executorBroken, .executorPause, .memoryExceeded,
        .outage, .engineLoss, .engineFailure, .sickWorker,
    ]
}

/// The faults of one seed, with their probabilities.
struct FaultPlan {
    private var perMille = [Int](repeating: 0, count: Fault.allCases.count)
    /// The `injected` faults that this seed has. Each is contained as often as its weight.
    private(set) var injected: [Fault] = []
    /// The mean time between two injected faults.
    private(set) var injectionInterval = Interval.distant
    /// The longest delay of a frame, and of the store.
    private(set) var delayMax = Interval.zero
    private(set) var storeDelayMax = Interval.zero
    /// Whether all faults have been removed.
    var isOver = true

    init() {}

    init(_ options: SimulationOptions, among possible: [Fault], random: inout RandomNumbers) {
        let isHeavy: Bool
        switch options.faults {
        case .none: return
        case .light: isHeavy = false
        case .heavy: isHeavy = true
        }
        for fault in possible where random.happens(isHeavy ? 600 : 400) {
            let often = isHeavy ? fault.heavyPerMille : max(1, fault.heavyPerMille / 8)
            perMille[Int(fault.rawValue)] = often
        }
        for fault in Fault.injected where everHad(fault) {
            let share = max(1, perMille[Int(fault.rawValue)] / 10)
            injected += [Fault](repeating: fault, count: share)
        }
        let pause = random.element(of: [30, 300, 3_000]) * (isHeavy ? 1 : 4)
        injectionInterval = .microseconds(Int64(pause * 1_000 / max(1, options.nodes / 8)))
        delayMax = .milliseconds(random.element(of: isHeavy ? [5, 300, 3_000] : [5, 100]))
        storeDelayMax = .milliseconds(random.element(of: isHeavy ? [2, 50, 2_000] : [2, 50]))
    }

    func everHad(_ fault: Fault) -> Bool { perMille[Int(fault.rawValue)] > 0 }
    func has(_ fault: Fault) -> Bool { !isOver && perMille[Int(fault.rawValue)] > 0 }
    func share(_ fault: Fault) -> Int { isOver ? 0 : perMille[Int(fault.rawValue)] }
}

extension Interval {
    static let distant = Interval(nanoseconds: .max)
}
