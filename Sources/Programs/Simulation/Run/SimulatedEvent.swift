import TaskModel

/// An event at one instant. Events that belong to an earlier process of a node are ignored.
enum SimulatedEvent {
    /// A turn of a node's loop begins, unless another one has replaced it.
    case turn(node: Int)
    /// A frame has crossed the network.
    case arrival(Frame, connection: Int, toScheduler: Bool)
    /// A peer is told that its connection is closed.
    case connectionLost(connection: Int)
    case toExecutor(ExecutorAddress, ExecutorRequest)
    case fromExecutor(ExecutorAddress, ExecutorMessage)
    /// The running attempt of an executor ends by itself.
    case runEnds(ExecutorAddress, run: UInt64)
    /// A client decides what to do next.
    case clientActs(client: Int, generation: Int)
    case clientStarts(client: Int, generation: Int)
    /// A client cancels a task at a time that it has chosen before.
    case clientCancels(TaskID, client: Int, alsoRunning: Bool)
    /// The function of an attempt ends that a client runs inside another one.
    case innerEnds(AttemptID, client: Int)
    case workerStarts(worker: Int, generation: Int)
    /// The store has everything up to this record.
    case stored(upTo: UInt64)
    /// A fault is injected.
    case fault
}

/// One process of an executor, which belongs to one process of a worker.
struct ExecutorAddress: BitwiseCopyable {
    let worker: Int
    let workerGeneration: Int
    let place: Int
    let generation: Int
}

/// What a worker writes to an executor's socket.
enum ExecutorRequest {
    case define(Definition)
    /// Run the session's initializer.
    case setUp(Definition)
    case forgetFunction(Definition)
    case forgetSession(SessionID)
    /// The attempts of one seat run one after the other.
    case run(Assignment, seat: Int)
    case retract(AttemptID)
    case stop(AttemptID, timedOut: Bool)
}

/// What an executor sends to its worker, including its end.
enum ExecutorMessage {
    case ready
    case finished(Report)
    case returned(AttemptID)
    /// The executor starts nothing more, because an earlier attempt has left it in a bad state.
    case unfit
    case died
}

extension SimulatedEvent {
    /// What is added to the trace hash, in addition to the instant.
    var fingerprint: (kind: UInt64, detail: UInt64) {
        switch self {
        case .turn(let node): (1, UInt64(node))
        case .arrival(let frame, let connection, let toScheduler):
            (toScheduler ? 2 : 3, UInt64(connection) << 32 ^ frame.fingerprint)
        case .connectionLost(let connection): (4, UInt64(connection))
        case .toExecutor(let address, let request): (5, address.fingerprint ^ request.fingerprint)
        case .fromExecutor(let address, let message): (6, address.fingerprint ^ message.fingerprint)
        case .runEnds(let address, let run): (7, address.fingerprint ^ run << 40)
        case .clientActs(let client, let generation): (8, UInt64(client) << 16 ^ UInt64(generation))
        case .clientStarts(let client, let generation): (9, UInt64(client) << 16 ^ UInt64(generation))
        case .workerStarts(let worker, let generation): (10, UInt64(worker) << 16 ^ UInt64(generation))
        case .stored(let number): (11, number)
        case .fault: (12, 0)
        case .innerEnds(let attempt, let client): (14, attempt.fingerprint ^ UInt64(client))
        case .clientCancels(let task, let client, let alsoRunning):
            (13, task.session.rawValue ^ task.sequence << 20 ^ UInt64(client) << 1 ^ (alsoRunning ? 1 : 0))
        }
    }
}

extension ExecutorAddress {
    fileprivate var fingerprint: UInt64 {
        UInt64(worker) << 24 ^ UInt64(workerGeneration) << 16 ^ UInt64(place) << 8 ^ UInt64(generation)
    }
}

extension ExecutorRequest {
    fileprivate var fingerprint: UInt64 {
        switch self {
        case .define(let function): function.fingerprint ^ 5 << 60
        case .setUp(let function): function.fingerprint ^ 6 << 60
        case .forgetFunction(let function): function.fingerprint ^ 7 << 60
        case .forgetSession(let session): session.rawValue ^ 8 << 60
        case .run(let assignment, let seat): UInt64(seat) << 32 ^ assignment.attempt.fingerprint ^ 1 << 60
        case .retract(let attempt): attempt.fingerprint ^ 2 << 60
        case .stop(let attempt, let timedOut): attempt.fingerprint ^ (timedOut ? 3 : 4) << 60
        }
    }
}

extension ExecutorMessage {
    fileprivate var fingerprint: UInt64 {
        switch self {
        case .ready: 1 << 60
        case .finished(let report): report.attempt.fingerprint ^ UInt64(report.status.rawValue) << 56
        case .returned(let attempt): attempt.fingerprint ^ 3 << 60
        case .died: 4 << 60
        case .unfit: 5 << 60
        }
    }
}

extension AttemptID {
    var fingerprint: UInt64 { task.session.rawValue ^ task.sequence << 20 ^ UInt64(number) << 12 }
}
