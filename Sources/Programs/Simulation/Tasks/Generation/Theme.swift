// What a seed mostly consists of. A mixed workload seldom reaches states that need many similar steps, for
// example a chain that goes on while its worker is being drained.

import TaskModel

enum Theme: BitwiseCopyable {
    case mixed
    /// Long chains of short tasks, which workers run without asking the scheduler.
    case chains
    /// Clients that leave while their tasks run, and come back with new sessions.
    case departures
    /// Other engines. They are only put to a test by many tasks.
    case engines
    /// Tasks in a cluster that other workloads share, so they cannot choose its workers or limits.
    case shared

    private static let shares: [Theme] = [
        .mixed, .mixed, .mixed, .mixed, .mixed, .chains, .chains, .chains, .departures, .engines, .engines,
        .engines,
    ]

    static func draw(nodes: Int, _ random: inout RandomNumbers) -> Theme {
        let drawn = random.element(of: shares)
        return nodes > 8 || nodes < 3 && drawn == .engines ? .mixed : drawn
    }

    /// Whether much happens in a short time.
    var isDense: Bool { self == .chains || self == .departures }

    /// The features that such seeds always or never have.
    var always: [Feature] {
        switch self {
        case .mixed, .shared: []
        case .chains: [.chains]
        case .departures: [.sessionChanges]
        case .engines: [.engines]
        }
    }

    var never: [Feature] {
        switch self {
        case .mixed: []
        // Chains only go on while no other task is ready, and engines have none.
        case .chains:
            [.contest, .engines, .unservable, .overrun, .lateWorkers, .sessionChanges, .smallWindows]
        case .departures: [.contest, .engines, .chains, .overrun, .lateWorkers, .smallWindows]
        case .engines: [.chains, .contest, .overrun, .unservable]
        case .shared:
            [
                .contest, .engines, .unservable, .overrun, .lateWorkers, .seats, .resources, .scarceCpus,
                .labels, .largeValues, .drains,
            ]
        }
    }

    /// The mean run times of functions, in microseconds; nil for any.
    var durations: [Int64]? {
        switch self {
        case .mixed, .engines, .shared: nil
        case .chains: [20, 200, 200, 1_000]
        case .departures: [200, 1_500, 12_000, 80_000]
        }
    }

    /// The mean times between two actions of a client, in microseconds; nil for any.
    var tempos: [Int]? {
        switch self {
        case .mixed, .shared: nil
        case .chains: [2_000, 6_000, 20_000]
        case .departures: [5_000, 20_000]
        case .engines: [3_000, 20_000, 40_000]
        }
    }

    /// How long a worker may be silent; nil for any time. If it is short, the scheduler often gives up a
    /// worker that runs on.
    var workerLease: Interval? { isDense ? .milliseconds(300) : nil }

    /// How many unfinished tasks a client has at most; nil for any number.
    var tasksAtOnce: Int? { self == .chains ? 60 : nil }

    /// How many times more events than usual there are before all faults are removed.
    var length: Int {
        switch self {
        case .mixed, .shared: 1
        case .chains, .engines: 5
        case .departures: 2
        }
    }

    /// The longest time that a worker is gone. Where much happens, a short time suffices.
    var absence: Interval { isDense ? .milliseconds(100) : .seconds(3) }

    /// How long faults last at most; nil for any time.
    var disturbance: [Interval]? { isDense ? [.milliseconds(20), .milliseconds(700)] : nil }

    /// When the clients start. Tasks that wait before a worker has joined form no chains.
    var start: Interval { isDense ? .milliseconds(120) : .zero }
}
