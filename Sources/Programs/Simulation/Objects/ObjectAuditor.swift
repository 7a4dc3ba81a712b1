// Checks the promises about large values. It knows what clients asked for, what workers did and which faults
// happened. It does not know how the scheduler or the stores decide. `ObjectLosses.swift` has the promises
// about losses and recomputations, and `ObjectFailovers.swift` those about new leaders.

import ObjectStore
import SchedulerCore
import SchedulerServer
import SessionTransport
import TaskModel
import Wire

final class ObjectAuditor {
    /// An attempt in one process of a worker. A new leader may use its id again.
    struct Run: Hashable {
        let attempt: AttemptID
        let life: Int
    }

    enum Result {
        case object(ObjectID)
        case whole(bytes: Int)
        /// It was larger than the store of its worker.
        case oversized(ObjectTask, bytes: Int)
    }

    unowned let world: ObjectWorld
    private(set) var tasks: [TaskID: ObjectTask] = [:]
    private(set) var ordered: [ObjectTask] = []
    private var byLabel: [Int: ObjectTask] = [:]
    var byHandle: [TaskHandle: ObjectTask] = [:]
    /// The tasks whose values are computed again, by the id of the recomputation.
    var originals: [TaskID: ObjectTask] = [:]
    var sizes: [ObjectID: Int] = [:]
    private var results: [Run: Result] = [:]
    /// The process on which the present leader counts for each attempt.
    var runners: [AttemptID: Int] = [:]
    var turn = 0
    var retractions = 0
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
    private var predecessors: [Run: Run] = [:]
    private var lastRuns: [TaskID: (run: Run, line: Line)] = [:]
    private var assigned: [TaskID: [SessionID]] = [:]
    /// For a broadcast: the round in which each store got the object, and how often it has served it.
    private var rounds: [SessionID: (round: Int, served: Int)] = [:]

    init(world: ObjectWorld) { self.world = world }

    func add(_ task: ObjectTask, payloadBytes: Int) {
        world.note("the client submits \(task.summary)")
        (tasks[task.id], byLabel[task.label]) = (task, task)
        ordered.append(task)
        for input in task.inputs {
            input.consumers.append(task.number)
            if task.kind == .swift { input.hasSwiftConsumer = true }
        }
        guard payloadBytes > world.setting.objectBytesMin, !task.isDurable else { return }
        let id = ObjectID(task: task.id, number: 0)
        sizes[id] = payloadBytes
        world.count(task.isPut ? .put : .largeArguments)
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
    func starts(_ attempt: StoreAttempt, on worker: StoreWorker) -> ObjectTask? {
        let (line, run) = (worker.line, Run(attempt: attempt.id, life: worker.life))
        results[run] = nil
        let (id, isConversion) = (attempt.id, attempt.head.function == .max)
        world.note("worker \(line.session) starts \(id)\(isConversion ? ", a conversion" : "")")
        let labels = attempt.payloads.dropFirst(isConversion ? 1 : 0).map { $0.flatMap(Contents.label) }
        let task = labels[0].flatMap { isConversion ? byLabel[$0] : $0 < ordered.count ? ordered[$0] : nil }
        guard let task else {
            world.expect(false, "\(id) gets wrong arguments", id.task)
            return nil
        }
        task.workers.append(line.session)
        if isConversion {
            world.count(.converted)
            return task
        }
        world.expect(
            id.task == task.id || originals[id.task] === task || attempt.line.hasLostLeader,
            "\(id) is not \(task.id)", id.task)
        world.expect(attempt.function == task.function, "\(id) gets the wrong function", id.task)
        world.expect(
            Array(labels.dropFirst()) == task.inputs.map(\.label), "\(id) gets wrong values", id.task)
        world.expect(
            task.kind == .python || attempt.payloads.allSatisfy { $0?.codec == .neutral },
            "\(id) is a Swift task, and gets a pickle", id.task)
        world.expect(attempt.head.resultCodec == task.codec, "\(id) has the wrong codec", id.task)
        if attempt.objects.isEmpty, task.inputs.contains(where: { $0.object != nil }) { world.count(.staged) }
        predecessors[run] = attempt.head.predecessor.map { Run(attempt: $0.attempt, life: worker.life) }
        checkRepetition(run, of: task, assignedOver: attempt.line)
        return task
    }

    private func checkRepetition(_ run: Run, of task: ObjectTask, assignedOver line: Line) {
        let (attempt, isStale) = (run.attempt, line.isCut || line.hasLostLeader)
        if isStale, task.isIdempotent { return }
        world.expect(
            isStale || attempt.task != task.id || !task.isEndStored, "a task runs whose outcome is stored",
            task.id)
        guard let last = lastRuns.updateValue((run, line), forKey: attempt.task) else { return }
        world.expect(task.isIdempotent, "a task that is not idempotent runs twice", task.id)
        if last.line.hasLostLeader { return }
        if case .oversized = results[last.run] { return world.count(.tooLarge) }
        // An attempt is void if it has used the value of an attempt that is void.
        let isHarmed = sequence(first: last.run) { self.predecessors[$0] }.contains {
            switch results[$0] {
            case .object(let id): harmed.contains(id)
            case .oversized: true
            case .whole, nil: false
            }
        }
        world.expect(
            lostWorkers.contains(last.line.session) || isHarmed,
            "\(attempt) runs although nothing happened to \(last.run.attempt)", attempt.task)
    }

    func note(_ result: Result, of attempt: AttemptID, on worker: StoreWorker) {
        results[Run(attempt: attempt, life: worker.life)] = result
    }

    func made(_ object: SizedObject, over line: Line) {
        let worker = line.session
        sizes[object.id] = object.bytes
        (holders[object.id], keepers[object.id]) = ([worker], line.hasLostLeader ? [] : [worker])
        if lostWorkers.contains(worker) { harmed.insert(object.id) }
    }

    func workerSends(_ message: StoreMessage, from worker: SessionID, isAnnouncing: Bool) {
        guard case .notice(let notice) = message else { return }
        world.note("worker \(worker) says \(notice)")
        switch notice {
        case .requested: break
        case .dropped(let id): keepers[id]?.remove(worker)
        case .stored(let id, let isKept):
            holders[id, default: []].insert(worker)
            if isAnnouncing { announced[worker, default: [:]][id] = isKept }
        }
    }

    // MARK: The scheduler

    func schedulerSends(_ sent: LineRecord, to session: SessionID) throws {
        world.hash.add(UInt64(world.now.nanoseconds) ^ session.rawValue << 48)
        world.hash.add(UInt64(sent.record.type.rawValue) << 32 | UInt64(sent.record.bodyCount))
        switch sent.record.type {
        case .assign:
            let head = try sent.read { body, _ in
                try Wire.Assignment(decoding: &body, flags: sent.record.flags)
            }
            let predecessor = head.predecessor.map { ", after \($0.attempt)" } ?? ""
            world.note("the scheduler assigns \(head.attempt) to \(session)\(predecessor)")
            gives(head.attempt, to: session)
            checkWholeValue(of: head.attempt.task, flags: sent.record.flags, at: session)
        case .outcome:
            let (head, detail) = try sent.read { body, bytes -> (OutcomeHead, String) in
                let head = try OutcomeHead(decoding: &body)
                return (head, String(decoding: bytes.copied(head.detail), as: UTF8.self))
            }
            world.note("the scheduler sends the outcome of \(head.attempt.task): \(head.status) \(detail)")
            if let task = tasks[head.attempt.task] { judge(head, detail, of: task) }
        case .store:
            guard case .command(let command) = try sent.frame.storeMessage(sent.record).0 else { return }
            world.note("the scheduler tells \(session) to \(command)")
            switch command {
            case .keep: world.count(.replicated)
            case .free(let id):
                freed.insert(id)
                keepers[id]?.remove(session)
            case .serve(let transfer): serves(transfer, from: session)
            case .close: break
            }
        case _: break
        }
    }

    func gives(_ attempt: AttemptID, to worker: SessionID) {
        assigned[attempt.task, default: []].append(worker)
        runners[attempt] = world.workerLives[worker]
    }

    /// In a durable session, a result is in its outcome if it cannot have a lineage, and only then.
    private func checkWholeValue(of id: TaskID, flags: UInt8, at worker: SessionID) {
        guard let task = tasks[id], let life = world.workerLives[worker], world.workers[life - 1].store != nil
        else { return }
        guard flags & Wire.Record.needsWholeValue == 0 else {
            world.count(.wholeValue)
            return world.expect(
                task.isDurable
                    && (!task.isIdempotent || mayLackLineage(task) || abandoned.contains(id.session)),
                "a result may not be an object", id)
        }
        // A blocked link sends what was written in earlier turns.
        let lacksLineage = !task.isIdempotent || isLineageFull && !world.setting.hasShortWindow
        world.expect(!task.isDurable || !lacksLineage, "a result without a lineage may be an object", id)
    }

    private func serves(_ transfer: Transfer, from source: SessionID) {
        world.count(transfer.isShared ? .shared : .relayed)
        guard world.setting.isBroadcast, transfer.receiver != .scheduler else { return }
        let (since, served) = rounds[source] ?? (0, 0)
        let round = since + 1 + served / Limits.uploadsPerStoreMax
        (rounds[source], rounds[transfer.receiver]) = ((since, served + 1), (round, 0))
        if rounds.count == world.setting.workers / 2 { world.count(.broadcast) }
        let logarithm = Int.bitWidth - world.setting.workers.leadingZeroBitCount
        world.expect(
            round <= logarithm, "a broadcast to \(world.setting.workers) stores takes \(round) rounds")
    }
}

extension ObjectAuditor: SchedulerObserver {
    func accepted(_ session: SessionID, _ link: OutgoingLink) { joined[session] = turn }
    func lost(_ session: SessionID, _ departure: Departure) {}
    func closes(_ session: SessionID, _ departure: Departure) { world.note("session \(session) ends") }
    func takes(record: Int, ofFrame number: UInt64, from session: SessionID) { sender = session }

    func refused(_ task: TaskID) { tasks[task]?.foundDiskFull = world.scheduler.store.local.isInTrouble }

    func expels(_ session: SessionID, _ reason: String) {
        world.expect(
            world.lines.last { $0.session == session }?.isCut == true, "\(session) is expelled: \(reason)")
    }

    func submitted(_ task: TaskID, _ admission: Admission) {
        tasks[task]?.submittedIn = turn
        if case .admitted(let handle) = admission { byHandle[handle] = tasks[task] }
    }

    func finished(_ attempt: AttemptID, _ status: OutcomeStatus, _ verdict: Verdict) {
        world.note("the scheduler judges \(attempt): \(status), \(verdict)")
        world.scheduler.store.noteTrouble()
        guard verdict == .committed else { return }
        let result = runners[attempt].flatMap { results[Run(attempt: attempt, life: $0)] }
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
            world.count(.recomputedSmall)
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
        if case .forget = action, world.setting.lineageBytesMax > 0 { isLineageFull = false }
        guard let id else { return }
        switch action {
        case .recompute(_, let original): if let task = byHandle[original] { recomputes(task, as: id) }
        case .retract: retractions += 1
        case .discardValue: if let task = tasks[id] { discards(task) }
        case .conclude(_, let status, let reason, _):
            world.note("the scheduler concludes \(id): \(status), \(reason)")
            tasks[id]?.hasFailed = true
        case .deliver: if tasks[id]?.endedIn == nil { tasks[id]?.endedIn = turn }
        case .forget:
            if tasks[id]?.endedIn == nil { tasks[id]?.endedIn = turn }
            originals[id]?.recomputedUntil = turn
        case _: break
        }
    }
}
