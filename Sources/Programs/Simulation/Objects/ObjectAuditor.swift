// Checks the promises about large values. It knows what clients asked for, what workers did and which faults
// happened. It does not know how the scheduler or the stores decide. `ObjectLosses.swift` has the promises
// about losses and recomputations, and `ObjectFailovers.swift` those about new leaders.
//
// - Every attempt and client gets exactly the right bytes, and every failure has a cause.
// - A drain loses nothing, unless it times out because no other store has room. A single failure loses
//   nothing that was put, is not idempotent or has `replicas`. Damage to the disk of a store in the
//   scheduler's process counts as more, because an object there has no second copy.
// - A function runs again only if its attempt was lost, its result was too large for its store, or its value
//   is missing and needed.
// - Stores, disks and the lineage keep their bounds and their order of eviction, and are empty in the end.
// - A worker does not fetch what it has, and a broadcast to 24 workers takes at most 5 rounds.

import ObjectStore
import SchedulerCore
import SchedulerServer
import SessionTransport
import TaskModel
import Wire

final class ObjectAuditor {
    /// An attempt in one process of a worker. A new leader may use its id again.
    struct Execution: Hashable {
        let attempt: AttemptID
        let life: Int
    }

    enum Result {
        case object(ObjectID)
        case whole(bytes: Int)
        /// It was larger than the store of its worker.
        case oversized(ObjectTask, bytes: Int)
    }

    unowned let world: World
    let setting: ObjectSetting
    private let isAlone: Bool
    private(set) var tasks: [TaskID: ObjectTask] = [:]
    private(set) var ordered: [ObjectTask] = []
    private var byLabel: [Int: ObjectTask] = [:]
    var byHandle: [TaskHandle: ObjectTask] = [:]
    /// The tasks whose values are computed again, by the id of the recomputation.
    var originals: [TaskID: ObjectTask] = [:]
    var sizes: [ObjectID: Int] = [:]
    private var results: [Execution: Result] = [:]
    /// The process on which the present leader counts for each attempt.
    var runners: [AttemptID: Int] = [:]
    var turn = 0
    /// What the scheduler has done in a second turn.
    private var secondTurn = (records: 0, retractions: 0)
    /// The lives of the workers for which the present leader has to wait, and which return well within the
    /// lease.
    var punctual: Set<Int> = []
    /// The session whose record the scheduler takes.
    private(set) var sender = SessionID.scheduler
    /// Whether the lineage has had no room at any time in this turn.
    var isLineageFull = false
    /// The last turn in which a worker has returned an attempt because its store was full.
    var roomLackedIn = 0
    /// The turns in which the present leader has begun and ended to wait for workers.
    var waitForWorkers = (from: 0, until: 0)
    /// The last leader before the present one that has written to the store of the state.
    var previousEpoch: UInt32 = 0
    /// The copies with which each session of a worker has begun, and whether they were kept.
    private(set) var announced: [SessionID: [ObjectID: Bool]] = [:]

    /// The turn in which the scheduler accepted each session.
    var joined: [SessionID: Int] = [:]
    var draining: Set<SessionID> = []
    /// The sessions of clients that may have become batches.
    var abandoned: Set<SessionID> = []
    var lostWorkers: Set<SessionID> = []
    /// The failures since the world was last at rest.
    var failures = 0
    /// Objects of which a failure has destroyed a copy.
    var harmed: Set<ObjectID> = []
    /// The workers that made each object or have fetched it, at any time.
    var holders: [ObjectID: Set<SessionID>] = [:]
    /// The worker that has made each object, until it gives it up or is told to.
    var keepers: [ObjectID: Set<SessionID>] = [:]
    var damaged: Set<ObjectID> = []
    var isConversionLost = false
    private var freed: Set<ObjectID> = []
    /// For an attempt of a chain, the one whose value it got.
    private var predecessors: [Execution: Execution] = [:]
    private var lastRuns: [TaskID: (run: Execution, session: WorkerSession)] = [:]
    private var assigned: [TaskID: [SessionID]] = [:]
    /// For a broadcast: the round in which each store got the object, and how often it has served it.
    private var rounds: [SessionID: (round: Int, served: Int)] = [:]

    init(_ workload: ObjectWorkload) {
        world = workload.world
        setting = workload.setting
        isAlone = workload.isAlone
    }

    var schedulerStore: AuditedStore {
        guard let store = world.schedulers[0].store else { preconditionFailure("each scheduler has a store") }
        return store
    }

    /// Checks what the auditor can only know if it follows every failure of a single scheduler. The checks
    /// that hold beside other workloads too call `World.expect`.
    func expect(_ holds: Bool, _ promise: @autoclosure () -> String, _ task: TaskID? = nil) {
        if isAlone { world.expect(holds, promise(), task) }
    }

    func add(_ task: ObjectTask, payloadBytes: Int) {
        world.note("the client submits \(task.summary)")
        (tasks[task.id], byLabel[task.label]) = (task, task)
        ordered.append(task)
        for input in task.inputs {
            input.consumers.append(task.number)
            if task.function.kind == .swift { input.hasSwiftConsumer = true }
        }
        guard payloadBytes > setting.objectBytesMin, !task.isDurable else { return }
        let id = ObjectID(task: task.id, number: 0)
        sizes[id] = payloadBytes
        world.count(object: task.isPut ? .put : .largeArguments)
        if task.isPut { task.object = id }
    }

    func isFreed(_ id: ObjectID) -> Bool { freed.contains(id) }

    /// Whether an attempt of the task was sent to a worker that was lost.
    func wasOnLostWorker(_ task: ObjectTask) -> Bool {
        let ids = [task.id] + originals.filter { $0.value === task }.keys
        return (task.workers + ids.flatMap { assigned[$0] ?? [] }).contains(where: lostWorkers.contains)
            || harmed.contains { ids.contains($0.task) }
    }

    // MARK: Workers

    /// Checks what an attempt has got. Returns the task whose value it computes or converts.
    func starts(_ started: Run) -> ObjectTask? {
        let (id, attempt, worker) = (started.id, started.attempt, started.worker)
        let run = Execution(attempt: id, life: worker.life)
        results[run] = nil
        let labels = attempt.payloads.dropFirst(attempt.isConversion ? 1 : 0).map {
            $0.value.flatMap(Contents.label)
        }
        let task = labels[0].flatMap {
            attempt.isConversion ? byLabel[$0] : $0 < ordered.count ? ordered[$0] : nil
        }
        guard let task, let session = world.workerSessions[started.session] else {
            world.complain("\(id) gets wrong arguments", id.task)
            return nil
        }
        task.workers.append(worker.session)
        if attempt.isConversion {
            world.count(object: .converted)
            return task
        }
        expect(
            id.task == task.id || originals[id.task] === task || session.hasLostLeader,
            "\(id) is not \(task.id)", id.task)
        world.expect(
            id.task == task.id || started.function == task.function.identity, "\(id) gets the wrong function",
            id.task)
        world.expect(
            Array(labels.dropFirst()) == task.inputs.map(\.label), "\(id) gets wrong values", id.task)
        world.expect(
            task.function.kind == .python || attempt.payloads.allSatisfy { $0.value?.codec == .neutral },
            "\(id) is a Swift task, and gets a pickle", id.task)
        world.expect(attempt.head.resultCodec == task.codec, "\(id) has the wrong codec", id.task)
        if worker.store == nil, task.inputs.contains(where: { $0.object != nil }) {
            world.count(object: .staged)
        }
        if attempt.head.predecessor != nil { world.count(object: .followed) }
        predecessors[run] = attempt.head.predecessor.map { Execution(attempt: $0.attempt, life: worker.life) }
        checkRepetition(run, of: task, assignedIn: session)
        return task
    }

    private func checkRepetition(_ run: Execution, of task: ObjectTask, assignedIn session: WorkerSession) {
        let (attempt, isStale) = (run.attempt, lostWorkers.contains(session.id) || session.hasLostLeader)
        if isStale, task.isIdempotent { return }
        expect(
            isStale || attempt.task != task.id || !task.isEndStored, "a task runs whose outcome is stored",
            task.id)
        guard let last = lastRuns.updateValue((run, session), forKey: attempt.task) else { return }
        world.expect(task.isIdempotent, "a task that is not idempotent runs twice", task.id)
        if last.session.hasLostLeader { return }
        if case .oversized = results[last.run] { return world.count(object: .tooLarge) }
        // An attempt is void if it has used the value of an attempt that is void.
        let isHarmed = sequence(first: last.run) { self.predecessors[$0] }.contains {
            switch results[$0] {
            case .object(let id): harmed.contains(id)
            case .oversized: true
            case .whole, nil: false
            }
        }
        expect(
            lostWorkers.contains(last.session.id) || isHarmed,
            "\(attempt) runs although nothing happened to \(last.run.attempt)", attempt.task)
    }

    func note(_ result: Result, of attempt: AttemptID, on worker: WorkerNode) {
        results[Execution(attempt: attempt, life: worker.life)] = result
    }

    func made(_ object: SizedObject, in worker: SessionID) {
        let hasLostLeader = world.workerSessions[worker]?.hasLostLeader == true
        sizes[object.id] = object.bytes
        (holders[object.id], keepers[object.id]) = ([worker], hasLostLeader ? [] : [worker])
        if lostWorkers.contains(worker) { harmed.insert(object.id) }
    }

    func workerSends(_ message: StoreMessage, from worker: SessionID, isAnnouncing: Bool) {
        guard case .notice(let notice) = message else { return }
        switch notice {
        case .requested: break
        case .dropped(let id): keepers[id]?.remove(worker)
        case .stored(let id, let isKept):
            holders[id, default: []].insert(worker)
            if isAnnouncing { announced[worker, default: [:]][id] = isKept }
        }
    }

    // MARK: The scheduler

    private func schedulerSends(_ sent: ReceivedRecord, to session: SessionID) throws {
        switch sent.type {
        case .outcome:
            secondTurn.records += 1
            let end = try AttemptEnd(sent)
            if let task = tasks[end.head.attempt.task] { judge(end.head, end.detail, of: task) }
        case .store:
            secondTurn.records += 1
            guard case .command(let command) = try sent.frame.storeMessage(sent.record).0 else { return }
            switch command {
            case .keep: world.count(object: .replicated)
            case .free(let id): freed.insert(id)
            case .serve(let transfer): serves(transfer, from: session)
            case .close: break
            }
        case _: break
        }
    }

    func gives(_ attempt: AttemptID, to worker: SessionID) {
        assigned[attempt.task, default: []].append(worker)
        runners[attempt] = world.workerSessions[worker]?.worker.life
    }

    /// In a durable session, a result is in its outcome if it cannot have a lineage, and only then.
    private func checkWholeValue(of id: TaskID, flags: UInt8, at worker: SessionID) {
        guard let task = tasks[id], world.workerSessions[worker]?.worker.store != nil
        else { return }
        guard flags & Wire.Record.needsWholeValue == 0 else {
            world.count(object: .wholeValue)
            return expect(
                task.isDurable
                    && (!task.isIdempotent || mayLackLineage(task) || abandoned.contains(id.session)),
                "a result may not be an object", id)
        }
        let lacksLineage = !task.isIdempotent || isLineageFull
        expect(!task.isDurable || !lacksLineage, "a result without a lineage may be an object", id)
    }

    private func serves(_ transfer: Transfer, from source: SessionID) {
        world.count(object: transfer.isShared ? .shared : .relayed)
        guard setting.isBroadcast, transfer.receiver != .scheduler else { return }
        let (since, served) = rounds[source] ?? (0, 0)
        let round = since + 1 + served / Limits.uploadsPerStoreMax
        (rounds[source], rounds[transfer.receiver]) = ((since, served + 1), (round, 0))
        if rounds.count == setting.workers / 2 { world.count(object: .broadcast) }
        let logarithm = Int.bitWidth - setting.workers.leadingZeroBitCount
        expect(
            round <= logarithm, "a broadcast to \(setting.workers) stores takes \(round) rounds")
    }
}

extension ObjectAuditor {
    func observe(_ step: SchedulerStep, at scheduler: SchedulerNode) throws {
        switch step {
        case .accepted(let session): joined[session] = turn
        case .lost(let session, let departure) where departure != .closed:
            if let worker = world.workerSessions[session]?.worker {
                return noteLoss(of: session, worker.store)
            }
            world.count(object: .clientCutOff)
            abandoned.insert(session)
        case .takes(_, let session): sender = session
        case .drains(let session): draining.insert(session)
        case .refused(let task): tasks[task]?.foundDiskFull = schedulerStore.local.isInTrouble
        case .submitted(let task, let admission):
            tasks[task]?.submittedIn = turn
            if case .admitted(let handle) = admission { byHandle[handle] = tasks[task] }
        case .finished(let attempt, let status, let verdict): finished(attempt, status, verdict)
        case .adopted(let attempt, let worker):
            world.count(object: .adopted)
            gives(attempt, to: worker)
        case .absorbs(let event): absorbs(event)
        case .performs(let action, let task): performs(action, on: task)
        case .sends(let record, let session, _): try schedulerSends(record, to: session)
        case .wrote(let record, let session) where record.type == .assign:
            let attempt = try Attempt(record).id
            checkWholeValue(of: attempt.task, flags: record.flags, at: session)
            gives(attempt, to: session)
        case .wrote(let written, let session) where written.type == .store:
            // The scheduler no longer counts on the copy, even if its command cannot leave yet.
            if case .command(.free(let id)) = try written.frame.storeMessage(written.record).0 {
                keepers[id]?.remove(session)
            }
        case .beginsTurn:
            turn += 1
            let limit = setting.lineageBytesMax
            isLineageFull = scheduler.term.loop.core.storedValueCounts.lineageBytes > limit || limit == 0
            guard !scheduler.term.loop.isLeader else { return }
            for task in ordered {
                if let handle = scheduler.term.loop.core.task(task.id) { byHandle[handle] = task }
            }
        case .endsTurn: endsTurn(scheduler)
        case .lost, .closes, .records, .wrote, .restarted: return
        }
    }

    private func endsTurn(_ scheduler: SchedulerNode) {
        secondTurn = (0, 0)
        if world.random.happens(200) { scheduler.takeSecondTurn() }
        // Each turn may steal more, and the objects of a stolen attempt are no longer fetched.
        expect(
            secondTurn.records == 0 || secondTurn.retractions > 0,
            "the scheduler had more to do, and did not ask for a turn")
        // Durable sessions may exceed it with the attempts that were sent before it was reached.
        let (lineage, limit) = (
            scheduler.term.loop.core.storedValueCounts.lineageBytes, setting.lineageBytesMax
        )
        expect(
            lineage <= limit || setting.isDurable && limit > 0,
            "the lineage takes \(lineage) bytes, and may take \(limit)")
    }

    private func finished(_ attempt: AttemptID, _ status: OutcomeStatus, _ verdict: Verdict) {
        schedulerStore.noteTrouble()
        guard verdict == .committed else { return }
        let result = runners[attempt].flatMap { results[Execution(attempt: attempt, life: $0)] }
        if case .oversized(let task, let bytes) = result { failsForSize(task, bytes: bytes) }
        // If a whole value replaces a lost one, the scheduler makes an object of it.
        let replacement = ObjectID(task: attempt.task, number: previousEpoch)
        if case .whole(let bytes) = result, tasks[attempt.task] == nil { sizes[replacement] = bytes }
        guard let task = tasks[attempt.task] ?? originals[attempt.task] else { return }
        if status != .value, task.id == attempt.task { task.hasFailed = true }
        guard status == .value else { return }
        if case .object(let id) = result {
            (task.object, task.isMissing) = (id, false)
            if task.id == attempt.task { task.firstObject = id }
        } else if task.id != attempt.task {
            world.count(object: .recomputedSmall)
            (task.object, task.isMissing) = (replacement, false)
        }
    }

    func absorbs(_ event: Event) {
        if case .workersReturned = event { waitForWorkers.until = turn }
        if case .value(.roomLacked) = event { roomLackedIn = turn }
        if case .value(.lost(let handle)) = event { declaresLost(byHandle[handle]) }
        if case .value(.found(let handle)) = event, let task = byHandle[handle] { finds(task) }
    }

    func performs(_ action: Action, on id: TaskID?) {
        if case .forget = action, setting.lineageBytesMax > 0 { isLineageFull = false }
        guard let id else { return }
        switch action {
        case .recompute(_, let original): if let task = byHandle[original] { recomputes(task, as: id) }
        case .retract: secondTurn.retractions += 1
        case .discardValue: if let task = tasks[id] { discards(task) }
        case .conclude:
            tasks[id]?.hasFailed = true
        case .deliver: if tasks[id]?.endedIn == nil { tasks[id]?.endedIn = turn }
        case .forget:
            if tasks[id]?.endedIn == nil { tasks[id]?.endedIn = turn }
            originals[id]?.recomputedUntil = turn
        case _: break
        }
    }
}
