// Performs the actions of the core, in order. Records are written directly into the links of the peers and
// are sent by the flush at the end of the turn, usually in one frame per peer.

import Logging
import SchedulerCore
import TaskModel
import Wire

final class ActionRunner: Part {
    let tables: Tables
    private let objects: ObjectTables
    private let history: TaskHistory
    private let telemetry: Telemetry
    private let losses: WorkerLosses
    private let outbox: Outbox
    private let definitions: Definitions
    private let causes: Causes
    private let actors: ActorDirectory
    private let payloads: Payloads
    private let lineages: Lineages
    private let results: BatchResults
    private let readers: BatchReaders
    private let outcomes: OutcomeWriter
    private let assigner: AssignWriter
    private let staging: Staging
    private let ends: AttemptEnds
    private let traffic: StoreTraffic
    private let shortages: Shortages
    private let recorder: Recorder
    private let hosting: ServiceHosting

    /// The actions that are being performed.
    private var running: [Action] = []

    init(
        _ tables: Tables, _ objects: ObjectTables, _ history: TaskHistory, _ telemetry: Telemetry,
        _ losses: WorkerLosses, _ outbox: Outbox, _ definitions: Definitions, _ causes: Causes,
        _ actors: ActorDirectory, _ payloads: Payloads, _ lineages: Lineages, _ results: BatchResults,
        _ readers: BatchReaders, _ outcomes: OutcomeWriter, _ assigner: AssignWriter, _ staging: Staging,
        _ ends: AttemptEnds, _ traffic: StoreTraffic, _ shortages: Shortages, _ recorder: Recorder,
        _ hosting: ServiceHosting
    ) {
        (self.tables, self.objects, self.history, self.telemetry) = (tables, objects, history, telemetry)
        (self.losses, self.outbox, self.definitions, self.causes) = (losses, outbox, definitions, causes)
        (self.actors, self.payloads, self.lineages, self.results) = (actors, payloads, lineages, results)
        (self.readers, self.outcomes, self.assigner, self.staging) = (readers, outcomes, assigner, staging)
        (self.ends, self.traffic, self.shortages, self.recorder) = (ends, traffic, shortages, recorder)
        self.hosting = hosting
    }

    /// Runs all pending actions, including those that are appended meanwhile.
    func runActions() {
        while !actions.isEmpty {
            swap(&actions, &running)
            for position in running.indices { run(running[position]) }
            running.removeAll(keepingCapacity: true)
        }
    }

    private func run(_ action: Action) {
        if let observer { observer.performs(action, on: task(of: action)) }
        switch action {
        case .record(let number, let entry):
            recorder.record(number, entry)
            if hosting.isInUse, case .ended(let task) = entry { hosting.checkAttempts(of: tasks[task].id) }
        case .accept(let session, let upTo):
            // A task does not end before what it has submitted is accepted.
            if let client = peers.client(session) {
                outbox.accept(upTo: upTo, of: client, atOnce: client.isInsideTask)
            }
        case .supply(let value, let route, _):
            assigner.supply(SuppliedValue(task: value, route: route))
        case .assign(let task, let attempt, let handle, let rank, let isCounted):
            if let worker = peers.worker(handle),
                worker.disowned.isEmpty || !assigner.skipsDisowned(task, attempt: attempt, on: worker)
            {
                if assigner.needsObjects(task) {
                    staging.dispatch(task, attempt: attempt, order: (rank, isCounted), to: worker)
                } else {
                    assigner.assign(task, attempt: attempt, rank: rank, isCounted: isCounted, to: worker)
                }
            }
            assigner.endSupply()
        case .runInside(let task, let attempt, let handle):
            if let worker = peers.worker(handle) { staging.sendInside(task, attempt: attempt, on: worker) }
            assigner.endSupply()
        case .retract(let task, let attempt, let handle):
            guard let worker = peers.worker(handle), !staging.recall(task, attempt: attempt) else { return }
            outbox.retract(AttemptID(task: tasks[task].id, number: attempt), at: worker)
        case .stop(let task, let attempt, let handle):
            ends.commitProtected(orOf: task)
            guard let worker = peers.worker(handle), !staging.recall(task, attempt: attempt) else { return }
            outbox.stop(AttemptID(task: tasks[task].id, number: attempt), at: worker)
        case .freeSlot(let task, let attempt, let handle):
            guard let worker = peers.worker(handle) else { return }
            worker.link.write(.freeSlot, [AttemptID(task: tasks[task].id, number: attempt)])
        case .conclude(let task, let status, let reason, let cause):
            conclude(task, status, reason, cause: cause)
        case .deliver(let task):
            outcomes.deliver(task)
        case .notifyStarted(let task): notifyStart(of: task)
        case .forget(let task):
            forget(task)
        case .dropValue(let task, let handle):
            guard let worker = peers.worker(handle) else { return }
            outbox.forgetValue(of: tasks[task].id, on: worker)
        case .recompute(let task, let original): lineages.recompute(task, of: original)
        case .discardValue(let task): objects.discardValue(of: task)
        case .deliverLoss(let task): outcomes.deliverLoss(of: task)
        case .blame(let task, let handle): blame(task, for: handle)
        case .forgetSession(let handle, let session):
            guard let worker = peers.worker(handle) else { return }
            outbox.forget(session, on: worker)
        case .drain(let handle):
            guard let worker = peers.worker(handle) else { return }
            worker.isDraining = true
            traffic.sendDrain(to: worker, flags: worker.drainFlags)
        }
    }

    private func notifyStart(of task: TaskHandle) {
        for told in results.isInUse ? results.attachedTasks(of: task) : [] where core.awaitsOriginal(told) {
            if let reader = peers.client(tasks[told].client) { outbox.notifyStart(of: told, to: reader) }
        }
        guard let client = peers.client(tasks[task].client) else { return }
        if client.isJob { hosting.reportStart(of: task) }
        outbox.notifyStart(of: task, to: client)
    }

    private func blame(_ task: TaskHandle, for handle: WorkerHandle) {
        guard let worker = peers.worker(handle) else { return }
        definitions.ensureEntry(task)
        losses.blame(tasks[task].id, for: worker)
        telemetry.feed?.lost(
            task, AttemptID(task: tasks[task].id, number: tasks[task].attempt), with: worker, at: now)
    }

    func forget(_ task: TaskHandle) {
        if objects.isInUse { lineages.forgetObjects(of: task) }
        if results.isInUse, tasks.holds(task) { readers.forgetResult(of: task) }
        if core.sharesExecutors, tasks.holds(task) { actors.forgetIfActor(task) }
        payloads.releaseArguments(of: task)
        losses.clearBlame(of: task)
        if tasks.holds(task), tasks[task].options != 0 {
            peers.client(tasks[task].client)?.options.release(tasks[task].options)
        }
        tasks.remove(task)
    }

    /// The task that an action concerns, for the observer.
    private func task(of action: Action) -> TaskID? {
        let task: TaskHandle
        switch action {
        case .record(_, let entry):
            switch entry {
            case .submitted(let handle), .dispatched(let handle), .cancelled(let handle), .ended(let handle):
                task = handle
            case .sessionOpened, .sessionClosed, .released, .restarted, .mark: return nil
            }
        case .supply(let handle, _, _), .assign(let handle, _, _, _, _), .retract(let handle, _, _),
            .runInside(let handle, _, _), .stop(let handle, _, _), .freeSlot(let handle, _, _),
            .conclude(let handle, _, _, _), .deliver(let handle),
            .notifyStarted(let handle), .forget(let handle), .dropValue(let handle, _),
            .blame(let handle, _), .recompute(let handle, _), .discardValue(let handle),
            .deliverLoss(let handle):
            task = handle
        case .accept, .forgetSession, .drain: return nil
        }
        if tasks.holds(task) { return tasks[task].id }
        return core.isCurrent(task) ? core.id(of: task) : nil
    }

    // MARK: Tasks that the core ends itself

    private func conclude(
        _ task: TaskHandle, _ status: OutcomeStatus, _ reason: OutcomeReason, cause: TaskHandle?
    ) {
        // An internal task that was never assigned has no entry. Once the core has forgotten it, nobody
        // needs its outcome.
        guard tasks.holds(task) || core.isCurrent(task) else { return }
        definitions.ensureEntry(task)
        let watchedName = telemetry.feed?.name(of: task)
        payloads.releaseArguments(of: task)
        let entry = tasks[task]
        history.keepEndedName(of: task)
        let detail: String
        var first: FirstCause?
        var payload: StoredRecord?
        if core.sharesExecutors, let told = actors.describe(actorOf: entry, reason, cause: cause) {
            (detail, first) = told
            if let cause, first?.status == .exception { payload = tasks[cause].outcome }
        } else if reason == .valueLost, let cause {
            detail = "task \(entry.id) was not run: \(causes.describeLoss(of: cause))"
        } else if let bytes = objects.entry(task)?.lackedBytes {
            detail = "task \(entry.id) was refused: \(SubmitRefusal(lacking: bytes).message)"
        } else if let cause, tasks.holds(cause) {
            let found = causes.firstCause(of: cause)
            detail = causes.describe(of: entry, causedBy: cause, found, status)
            first = found
            // The exception that was raised inside a task in order to stop it is of no use to dependent
            // tasks.
            payload = found.status == .exception ? tasks[cause].outcome : nil
        } else if reason == .deadlineExceeded {
            detail = causes.describe(of: entry, status, reason) + history.stackAtStop(of: entry)
        } else {
            detail =
                reason == .unservable
                ? shortages.unservableText(task, entry) : causes.describe(of: entry, status, reason)
        }
        let outcome = MadeOutcome(
            status: status, reason: reason, attempt: entry.attempt,
            worker: peers.worker(entry.worker)?.about.session ?? SessionID(0), detail: detail,
            firstCause: first)
        tasks.make(outcome, payload: payload, for: task)
        if let watchedName { telemetry.feed?.concluded(entry.id, named: watchedName, outcome, at: now) }
        if status == .lost, reason != .clientRequest {
            logger.warning("task lost", metadata: ["task": "\(entry.id)", "reason": "\(reason)"])
        }
        telemetry.publish(.taskFailed(entry.id, status, reason, detail: detail))
    }
}
