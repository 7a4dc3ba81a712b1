// Checks what docs/reference/guarantees.md promises. It knows what clients asked for, what workers ran, what
// the store has, and what schedulers send. It does not know how they decide. `StorePromises.swift` has the
// promises about what is stored.
//
// - Nothing is sent before the store has it, and a worker is told to forget an outcome only then. It never
//   repeats one that was disowned, but tells the next leader that the attempt has run.
// - No task is stored twice or has two outcomes. One with `idempotent=False` starts at most once.
// - A task that is cancelled as not begun, by the scheduler or by a client that has suspended it, has never
//   started under any leader.
// - No leader has a turn after its successor got the lease, unless its clock is broken.
// - An attempt that could go on is not disowned, and no gpu is given twice.
// - A result of a batch is dropped only after it was fetched, or with its batch. Accepted tasks that a
//   detached task has submitted end, also if the detached task loses its process.
// - A snapshot means the same as the commits that it replaces. `StoredState.swift` computes that meaning
//   without the scheduler's code, and `Replay.swift` lists where a standby may differ from the leader.

import SchedulerCore
import SchedulerServer
import SessionTransport
import TaskModel
import Wire
import WorkerCore
import WorkerServer

final class FailoverAuditor {
    /// What the store had when a lease was granted.
    struct Term {
        let since: Instant
        let previousEpoch: UInt64
        /// The workers that it knew, and that have not tried to return yet.
        var workers: Set<UInt64>
    }

    unowned let world: World
    var clients: [SessionID: DurableClient] = [:]
    var forgottenBatches: Set<String> = []
    private(set) var tasks: [TaskID: FailoverTask] = [:]
    private var ordered: [FailoverTask] = []
    /// By the value that they return.
    private(set) var runs: [UInt64: (task: FailoverTask, inputs: [UInt64])] = [:]
    var state: StoredState { world.redis.meaning }
    var storedEpoch: UInt64 = 0
    private var terms: [UInt64: Term] = [:]
    /// The sessions of workers that a new leader has to wait for, with the epoch of their `holding`.
    private var awaited: [SessionID: UInt64] = [:]

    /// The outcomes that each worker retains with the numbers of their frames, by its life.
    private var unrecorded: [Int: [(outcome: ReceivedRecord, frame: UInt64)]] = [:]
    /// The attempts that each worker was told to drop, until it hears that the store has caught up.
    private var unrecordedRuns: [Int: Set<AttemptID>] = [:]
    /// The outcomes that a leader has refused. They may come from values that were not stored.
    private var refused: Set<[UInt8]> = []

    init(world: World) { self.world = world }

    /// A task that should have ended when all is quiet.
    var openTask: FailoverTask? {
        ordered.first { task in
            let isAwaited = !task.client.hasLeft && !task.isReleased && !task.hasOutcome
            return isAwaited || task.client.isStored && task.submittedIn != nil && task.end == nil
        }
    }

    func add(_ task: FailoverTask) {
        world.note(
            "client submits \(task.id), \(task.optionsText), inputs \(task.dependencies)"
                + (task.isPut ? ", a put" : task.original.map { ", attached to \($0.id)" } ?? ""))
        tasks[task.id] = task
        ordered.append(task)
        if let original = task.original { original.isFetched = true }
        if task.isPut {
            world.count(failover: .put)
            runs[task.label] = (task, [])
        }
    }

    func begins(_ epoch: UInt64) {
        terms[epoch] = Term(since: world.now, previousEpoch: storedEpoch, workers: state.workers)
    }

    // MARK: Workers

    /// Returns the value of this run; nil if it raises an exception.
    func starts(_ head: Wire.Assignment, inputs: [UInt64]) -> UInt64? {
        guard let task = tasks[head.attempt.task] else { return nil }
        world.expect(!task.mustNotStart, "a task starts that was cancelled before it began", task.id)
        if task.starts > 1 { world.count(failover: .startedAgain) }
        if task.usesGPU { world.count(failover: .gpuUsed) }
        world.expect(task.starts == 1 || task.isIdempotent, "a task that must not start twice does", task.id)
        world.expect(
            (head.devices != 0) == task.usesGPU
                && inputs.count == task.inputs.count,
            "an attempt is not what was submitted", task.id)
        if task.raises { return nil }
        let value = world.newNumber()
        runs[value] = (task, inputs)
        return value
    }

    func returns(_ life: UInt64, as session: SessionID, from: UInt64, to epoch: UInt64) {
        if terms[epoch]?.workers.remove(life) != nil { awaited[session] = from }
    }

    /// Complains if the attempt could have gone on.
    private func disowned(_ attempt: AttemptID, of worker: SessionID, epoch: UInt64) {
        world.count(failover: .attemptDisowned)
        guard let task = tasks[attempt.task], let term = terms[epoch], let from = awaited[worker],
            world.now < term.since + Limits.workerLease.atLeast
        else { return }
        let client = task.client
        let isOrphan =
            task.submittedIn ?? .max < epoch && task.endedIn ?? .max >= epoch && !task.mayBeCancelled
            && client.isStored && !client.saidGoodbye && !client.mayBeForgotten && task.mustRun
        let hasValues = task.inputs.allSatisfy { $0.endedIn ?? .max < epoch && $0.end?.value != nil }
        let isKnown = from >= term.previousEpoch || task.inputs.isEmpty
        world.expect(
            !(isOrphan && hasValues && isKnown && task.assignments.count == 1),
            "an attempt that could go on is disowned", task.id)
    }

    // MARK: What schedulers send

    func sends(_ received: ReceivedRecord, to session: SessionID, epoch: UInt64) throws {
        switch received.record.type {
        case .accepted:
            guard let client = clients[session], client.isDurable else { return }
            for task in client.tasks.prefix(Int(received.body.number(at: 0))) where task.submittedIn == nil {
                world.expect(
                    mayBeRefused(task), "a task is accepted, and the store does not have it", task.id)
            }
        case .outcome where clients[session] != nil: sends(FailoverTask.End(received.body[...]))
        case .assign:
            let head = try received.read { body, _ in
                try Wire.Assignment(decoding: &body, flags: received.record.flags)
            }
            guard let task = tasks[head.attempt.task] else { return }
            assigns(task, attempt: head.attempt.number, epoch: epoch)
        case .disown:
            for attempt in try received.attempts { disowned(attempt, of: session, epoch: epoch) }
        case _: return
        }
    }

    private func assigns(_ task: FailoverTask, attempt: UInt32, epoch: UInt64) {
        world.expect(
            task.endedIn ?? .max >= epoch, "a task runs again although its outcome is stored", task.id)
        if task.isIdempotent {
            // A task that was not stored is submitted again, and its attempts are numbered from 1 again.
            let first = min(task.submittedIn ?? epoch, epoch)
            let isStored = task.submittedIn ?? .max <= epoch
            world.expect(
                task.returned.remove(attempt) != nil
                    || !task.assignments.contains {
                        $0.attempt == attempt && ($0.epoch == epoch || isStored && $0.epoch >= first)
                    }, "two attempts have the same number", task.id)
        } else if task.client.isDurable {
            world.expect(
                !task.mayBeHeld || epoch != world.redis.epoch,
                "a task that must not start twice is sent again, and was not returned", task.id)
            // The successor of a deposed leader may have ended the task, and left it out of a snapshot.
            let isStored =
                epoch == world.redis.epoch
                ? state[task.id]?.dispatched == UInt64(attempt) : task.isDispatchStored
            world.expect(
                isStored, "a task that must not start twice is sent before its dispatch is stored", task.id)
        }
        task.assignments.append((attempt, epoch))
        task.mayBeHeld = true
    }

    private func sends(_ end: FailoverTask.End) {
        guard let task = tasks[end.task] else { return world.expect(false, "an unknown task ends", end.task) }
        if end.status == .refused {
            world.count(failover: .refused)
            world.expect(task.submittedIn == nil, "a task is stored, and told to be refused", task.id)
            return world.expect(mayBeRefused(task), "a task is refused without a reason", task.id)
        }
        if end.reason == .sessionClosed, task.client.isDurable, task.end != end {
            return world.expect(mayBeRefused(task), "a result is not kept for its client", task.id)
        }
        if !task.client.isDurable, task.end == nil { ended(task, end) }
        world.expect(task.end != nil, "an outcome is sent before the store has it", task.id)
        world.expect(task.end == end, "a client is told another outcome than the recorded one", task.id)
    }

    /// The results of a lost client may be dropped while it is away, and those of a detached one once they
    /// are fetched.
    func mayBeRefused(_ task: FailoverTask) -> Bool {
        let client = task.client
        let isDetached = client.kind == .detached || client.kind == .detachedPassing
        return task.isInvalid || client.wasLost
            || isDetached && (world.setting.hasLittleRoom || task.isFetched)
            || task.inputs.contains(where: mayBeRefused)
    }
}

extension FailoverAuditor {
    func observe(_ step: SchedulerStep, at scheduler: SchedulerNode) throws {
        switch step {
        case .sends(let record, let session, let epoch): try sends(record, to: session, epoch: epoch)
        case .takes(let record, let session) where record.type == .holding:
            guard let worker = world.workerSessions[session]?.worker, let epoch = scheduler.lease?.epoch
            else { return }
            returns(UInt64(worker.life), as: session, from: try record.heldWork.epoch.rawValue, to: epoch)
        case .lost(let session, let departure):
            if clients[session] != nil, departure != .closed { world.count(failover: .clientLost) }
        case .absorbs(.sessionKnown): world.count(failover: .sessionKnown)
        case .adopted(let attempt, _):
            guard let task = tasks[attempt.task] else { return }
            world.count(failover: .attemptAdopted)
            if !task.inputs.isEmpty { world.count(failover: .consumerAdopted) }
            if task.usesGPU { world.count(failover: .gpuAdopted) }
            if !task.isIdempotent { world.count(failover: .notIdempotentAdopted) }
        case _: return
        }
    }

    func observe(_ event: WorkerEvent, at worker: WorkerNode) throws {
        guard let loop = worker.loop else { return }
        switch event {
        case .step(.takes(let record, let frame)):
            try takes(ReceivedRecord(record: record, frame: frame), at: worker, loop)
        case .endsSession:
            unrecorded[worker.life] = nil
            if !worker.isReturning { unrecordedRuns[worker.life] = nil }
        case .wrote(let record) where record.type == .holding:
            world.expect(
                unrecordedRuns[worker.life, default: []].isEmpty,
                "a worker conceals a disowned attempt that the store may not know")
        case .wrote(let record) where record.type == .workerFinished:
            unrecorded[worker.life, default: []].append((record, loop.link.outgoing.lastWritten))
            guard worker.isReturning else { return }
            if try unrecordedRuns[worker.life]?.remove(AttemptEnd(record).head.attempt) == nil {
                world.count(failover: .outcomeRepeated)
            }
            world.expect(!refused.contains(record.body), "a worker repeats an outcome that was disowned")
        case .wrote(let record) where record.type == .returned:
            let id = try record.attempts[0]
            tasks[id.task]?.mayBeHeld = false
            tasks[id.task]?.returned.insert(id.number)
        case _: return
        }
    }

    private func takes(_ record: ReceivedRecord, at worker: WorkerNode, _ loop: WorkerLoop) throws {
        switch record.type {
        case .assign:
            let head = try Attempt(record).head
            let (task, epoch) = (head.attempt.task, world.workerSessions[worker.session]?.epoch)
            world.expect(
                !loop.link.awaitsAdoption, "a worker gets a task before the answer to its `holding`", task)
            world.expect(
                loop.core.heldAttempts().allSatisfy { $0.devices & head.devices == 0 },
                "two attempts share a gpu", task)
            guard tasks[task] != nil, epoch == world.epoch, world.leader?.links[worker.session]?.begun != nil
            else { return }
            let isHeld = world.workers.contains { other in
                guard let loop = other.loop, !loop.link.awaitsAdoption,
                    world.leader?.links[other.session]?.begun != nil,
                    world.workerSessions[other.session]?.epoch == epoch
                else { return false }
                return loop.core.heldAttempts().contains { $0.id.task == task }
            }
            world.expect(!isHeld, "a task is assigned while a worker of the same leader has it", task)
        case .disown:
            unrecordedRuns[worker.life] = Set(try record.attempts)
            for (outcome, _) in unrecorded[worker.life] ?? []
            where try record.attempts.contains(AttemptEnd(outcome).head.attempt) {
                refused.insert(outcome.body)
            }
        case .recorded:
            unrecordedRuns[worker.life] = nil
            while let (outcome, frame) = unrecorded[worker.life]?.first, frame <= record.body.number(at: 0) {
                unrecorded[worker.life]?.removeFirst()
                if refused.remove(outcome.body) == nil { forgets(FailoverTask.End(outcome.body[...])) }
            }
        case _: return
        }
    }
}
