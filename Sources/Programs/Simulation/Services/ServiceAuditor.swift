// Checks what the host promises to all services, and tells the workloads which owners may have ended.
//
// Each service takes part with a `ServiceWorkload`, which makes calls and judges their replies:
// - Queues: a confirmed message is never lost or doubled. It has one holder at a time, and ends once.
// - Topics: messages are stored once, in each publisher's order. A subscriber gets each, or the exact number
//   that it has missed.
// - Locks: there are never more valid holders than the limit, tokens rise, and a holder loses nothing without
//   a reason.
// - Counters: each value contains all earlier confirmed adds, and none twice.
// - Schedules: each tick is skipped or has one task. Runs overlap only if that is allowed.
// - Jobs: a confirmed job ends once, as its task did. Keys are unique, and under one leader starts keep to
//   their rate.
// - Steps: one that has finished never runs again, and one that is not idempotent starts at most once.
// - The service runner: snapshots and standbys agree with the leader. In the end each call is answered, and
//   the counted memory is 0.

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
    unowned let worker: WorkerNode
    /// The last leader that knew of it, and the session of its worker there.
    fileprivate var epoch: UInt64
    fileprivate var session: SessionID
    /// Whether a leader had a reason to give it up.
    fileprivate var wasLate = false
    /// What is a broken promise if the leader of this epoch adopts it.
    fileprivate var suspicion: (epoch: UInt64, promise: String)?
    fileprivate var holdsSomething = false
    fileprivate var run: Run?

    fileprivate init(_ id: AttemptID, on worker: WorkerNode, epoch: UInt64) {
        (self.id, self.worker, self.epoch, session) = (id, worker, epoch, worker.session)
    }

    var isRunning: Bool { run?.isRunning == true && run?.stopped == .distantFuture }
}

final class ServiceAuditor {
    private var arguments: [TaskID: UInt64] = [:]
    private unowned let owner: ServicesWorkload
    private var world: World { owner.world }
    private var attempts: [TaskID: [WatchedAttempt]] = [:]
    private var submitted: Set<TaskID> = []
    /// The epoch in which the store got the outcome.
    private var endedIn: [TaskID: UInt64] = [:]
    private(set) var succeeded: Set<TaskID> = []
    private var lostSessions: Set<SessionID> = []
    var leadsSince = Instant.origin

    init(_ owner: ServicesWorkload) { self.owner = owner }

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

    func givesUp(_ session: SessionID) {
        lostSessions.insert(session)
        if let client = world.clientSessions[session] as? ServiceClient { client.losses += 1 }
    }

    func adopted(_ id: AttemptID, by worker: SessionID, in leaderEpoch: UInt64) {
        guard let attempt = attempts[id.task]?.last(where: { $0.id == id && $0.worker.session == worker })
        else {
            return
        }
        let epoch = world.redis.epoch
        attempt.wasLate =
            attempt.wasLate || epoch != attempt.epoch + 1 || leaderEpoch != epoch
            || lostSessions.contains(attempt.session)
            || world.now > leadsSince + Limits.workerLease.atLeast
        (attempt.epoch, attempt.session) = (leaderEpoch, worker)
        if attempt.wasLate { return }
        if attempt.holdsSomething { world.count(service: .holderAdopted) }
        if let suspicion = attempt.suspicion { world.expect(suspicion.epoch != epoch, suspicion.promise) }
    }

    // MARK: The store

    func stored(_ entry: StoredEntry) {
        switch entry.kind {
        case .service: world.attempt { try stored(serviceEntry: entry.content) }
        case .submitted where world.clientSessions[entry.session] == nil:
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
        for part in owner.parts { part.stored(change, of: entry.service) }
    }

    func stored(snapshot: [[UInt8]]) {
        // Reading the state twice takes longer than all else.
        guard world.random.happens(200) else { return }
        world.count(service: .snapshotCompared)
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

    func admitted(_ id: AttemptID, on worker: WorkerNode) {
        let epoch = world.workerSessions[worker.session]?.epoch ?? 0
        world.expect(
            endedIn[id.task] ?? .max >= epoch, "\(id.task) runs again although its outcome is stored")
        attempts[id.task, default: []].append(WatchedAttempt(id, on: worker, epoch: epoch))
    }

    func starts(_ run: Run) -> (attempt: WatchedAttempt?, succeeds: Bool) {
        let (task, argument) = (run.id.task, run.attempt.payloads[0].value?.number ?? 0)
        if let earlier = arguments.updateValue(argument, forKey: task) {
            world.count(service: .taskStartedAgain)
            world.expect(earlier == argument, "\(run.id) has the wrong arguments")
        } else {
            world.taskCount += 1
        }
        let attempt = attempts[task]?.last { $0.id == run.id && $0.worker === run.worker }
        if let attempt { attempt.run = run }
        // An attempt of a deposed leader may start when its wave is over.
        let succeeds = owner.parts.compactMap { $0.starts(task, argument: argument) }.first
        world.expect(succeeds != nil || endedIn[task] != nil, "nobody has asked for the task \(task)")
        return (attempt, succeeds == true)
    }
}
