// Checks what the host promises to all services, and tells the workloads which owners may have ended.

import SchedulerCore
import SchedulerServer
import Services
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// An attempt that a worker has got.
final class WatchedAttempt {
    let id: AttemptID
    unowned let worker: ReturningWorker
    /// The last leader that knew of it, and the session of its worker there.
    fileprivate var epoch: UInt64
    fileprivate var session: SessionID
    /// Whether a leader had a reason to give it up.
    fileprivate var wasLate = false
    /// What is a broken promise if the leader of this epoch adopts it.
    fileprivate var suspicion: (epoch: UInt64, promise: String)?
    fileprivate var holdsSomething = false

    fileprivate init(_ id: AttemptID, on worker: ReturningWorker, epoch: UInt64) {
        (self.id, self.worker, self.epoch, session) = (id, worker, epoch, worker.session)
    }

    var isRunning: Bool { worker.runs(id) }
}

final class ServiceAuditor: FailoverWitness {
    var clients: [SessionID: ServiceClient] = [:]
    private(set) var state = StoredState([[UInt8]]())
    private(set) var arguments: [TaskID: UInt64] = [:]

    private unowned let world: ServiceWorld
    private var attempts: [TaskID: [WatchedAttempt]] = [:]
    private var (submitted, started) = (Set<TaskID>(), Set<TaskID>())
    /// The epoch in which the store got the outcome.
    private var endedIn: [TaskID: UInt64] = [:]
    private(set) var succeeded: Set<TaskID> = []
    private var lostSessions: Set<SessionID> = []
    private var leadsSince = Instant.origin

    init(world: ServiceWorld) { self.world = world }

    // MARK: Owners

    private func mayHaveEnded(_ possession: Possession) -> Bool {
        let client = possession.owner.client
        if client.isGone || client.losses != possession.losses { return true }
        guard let attempt = possession.owner.attempt else { return false }
        return !attempt.isRunning || attempt.wasLate || lostSessions.contains(attempt.session)
    }

    /// Whether no leader can have taken it from its owner.
    func isCertain(_ possession: Possession) -> Bool {
        if let attempt = possession.owner.attempt { attempt.holdsSomething = true }
        return !mayHaveEnded(possession)
            && possession.owner.attempt?.epoch ?? world.redis.epoch == world.redis.epoch
    }

    /// Something was taken from its owner. An attempt of an earlier leader is judged when it returns.
    func expectEnded(_ possession: Possession, _ promise: @autoclosure () -> String) {
        if mayHaveEnded(possession) { return }
        guard let attempt = possession.owner.attempt, attempt.epoch != world.redis.epoch else {
            return world.expect(false, promise())
        }
        attempt.suspicion = (world.redis.epoch, promise())
    }

    func expectEnded(_ call: SimulatedCall, _ promise: @autoclosure () -> String) {
        expectEnded(Possession(call), promise())
    }

    func lost(_ session: SessionID, _ departure: Departure) { closes(session, departure) }

    func closes(_ session: SessionID, _ departure: Departure) {
        world.note("a scheduler gives up \(session)")
        lostSessions.insert(session)
        if let client = clients[session] { client.losses += 1 }
    }

    func adopted(_ id: AttemptID, by worker: SessionID) {
        guard let attempt = attempts[id.task]?.last(where: { $0.id == id && $0.worker.session == worker })
        else {
            return
        }
        world.note("\(id) is adopted")
        let epoch = world.redis.epoch
        attempt.wasLate =
            attempt.wasLate || epoch != attempt.epoch + 1 || attempt.worker.epoch != epoch
            || lostSessions.contains(attempt.session)
            || world.now > leadsSince + FailoverSetting.workerLease.atLeast
        (attempt.epoch, attempt.session) = (attempt.worker.epoch, worker)
        if attempt.wasLate { return }
        if attempt.holdsSomething { world.met(.holderAdopted) }
        if let suspicion = attempt.suspicion { world.expect(suspicion.epoch != epoch, suspicion.promise) }
    }

    // MARK: The store

    func begins(_ epoch: UInt64) { leadsSince = world.now }

    func stored(_ entry: StoredEntry) {
        state.apply(entry)
        switch entry.kind {
        case .service: world.attempt { try stored(serviceEntry: entry.content) }
        case .submitted where clients[entry.session] == nil:
            let task = TaskID(
                session: entry.session, sequence: entry.content.number(at: 8 + Wire.Record.headerBytes))
            world.expect(submitted.insert(task).inserted, "the task \(task) is stored twice")
        case .ended:
            let end = FailoverTask.End(entry.content[entry.outcomeStart...])
            endedIn[end.task] = world.redis.epoch
            if end.status == .value { succeeded.insert(end.task) }
        case _: return
        }
    }

    private func stored(serviceEntry content: [UInt8]) throws(WireError) {
        let entry = try ZeroMQ.Message(copying: content).withBytes { (bytes: RawSpan) throws(WireError) in
            var reader = ByteReader(bytes)
            return try ServiceEntry(decoding: &reader)
        }
        guard let change = entry.change else { return }
        world.note(
            "the store has \(change.kind) \(change.name) \(change.numbers) \(change.values.map(\.label))")
        for workload in world.workloads { workload.stored(change, of: entry.service) }
    }

    func stored(snapshot: [[UInt8]]) {
        let new = StoredState(snapshot)
        if let difference = new.difference(from: state) {
            world.expect(false, "a snapshot \(difference.what)")
        }
        state = new
        // Reading the state twice takes longer than all else.
        guard world.random.happens(200) else { return }
        world.met(.snapshotCompared)
        world.attempt {
            let meanings = try [world.redis.state, snapshot].map { commits in
                try world.schedulers[0].replay(commits).flatMap(StoredEntry.all).filter {
                    $0.kind == .service
                }
            }
            world.expect(
                meanings[0] == meanings[1], "a snapshot means something else than the commits before it")
        }
    }

    // MARK: Tasks

    func sends(_ received: LineRecord, to session: SessionID, epoch: UInt64) {}

    func isRight(_ argument: UInt64?, for attempt: AttemptID, on worker: ReturningWorker) -> Bool {
        let task = attempt.task
        world.expect(
            endedIn[task] ?? .max >= worker.epoch, "\(task) runs again although its outcome is stored")
        attempts[task, default: []].append(WatchedAttempt(attempt, on: worker, epoch: worker.epoch))
        guard let argument else { return false }
        return arguments.updateValue(argument, forKey: task) ?? argument == argument
    }

    func starts(_ head: Wire.Assignment, inputs: [UInt64]) -> UInt64? {
        let task = head.attempt.task
        if !started.insert(task).inserted { world.met(.taskStartedAgain) }
        if let attempt = attempts[task]?.last(where: { $0.id == head.attempt && $0.isRunning }) {
            world.started(attempt)
        }
        // An attempt of a deposed leader may start when its wave is over.
        let succeeds = world.workloads.compactMap { $0.starts(task, argument: arguments[task] ?? 0) }.first
        world.expect(succeeds != nil || endedIn[task] != nil, "nobody has asked for the task \(task)")
        return succeeds == true ? world.newNumber() : nil
    }

    func expels(_ session: SessionID, _ reason: String) {
        world.expect(false, "a scheduler takes a record as malformed: \(reason)")
    }

    func accepted(_ session: SessionID, _ link: OutgoingLink) {}
    func takes(record: Int, ofFrame number: UInt64, from session: SessionID) {}
    func submitted(_ task: TaskID, _ admission: Admission) {}
    func refused(_ task: TaskID) {}
    func finished(_ attempt: AttemptID, _ status: OutcomeStatus, _ verdict: Verdict) {}
    func absorbs(_ event: SchedulerCore.Event) {}
    func performs(_ action: SchedulerCore.Action, on task: TaskID?) {}
}
