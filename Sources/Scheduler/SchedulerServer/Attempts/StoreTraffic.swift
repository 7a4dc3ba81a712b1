// Connects the directory with the stores: those of workers by records, the scheduler's own by calls.

import Logging
import ObjectCore
import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

final class StoreTraffic: Part {
    let tables: Tables
    private let telemetry: Telemetry
    private let objects: ObjectTables
    private let results: Results
    private let staging: Staging
    private let ends: AttemptEnds

    init(_ basics: Basics, results: Results, staging: Staging, ends: AttemptEnds) {
        tables = basics.tables
        telemetry = basics.telemetry
        objects = basics.objects
        self.results = results
        self.staging = staging
        self.ends = ends
    }

    func takeStoreRecord(
        _ record: Record, of frame: ReceivedFrame, from worker: WorkerPeer
    ) throws(WireError) {
        guard worker.store != nil else { throw WireError("a store record from a worker without a store") }
        let (message, attachments) = try frame.storeMessage(record)
        // Other records of the frame may be kept for long.
        frame.dropAttachments(of: record)
        switch message {
        case .command: throw WireError("a worker does not command stores")
        case .report(let report): worker.store = report
        case .notice(.stored(let id, let isKept)) where worker.isReturning:
            takeAnnounced(id, isKept: isKept, of: worker)
        case .notice, .relayed: route(message, attachments, from: worker.about.session)
        }
    }

    private func route(_ message: StoreMessage, _ attachments: [MessagePart], from store: SessionID) {
        switch message {
        case .notice(let notice): objects.tell(.noticed(notice, by: store))
        case .relayed(_, .offer(let offer)) where Transfer.isOfClient(offer.transfer):
            results.take(offer, from: store)
        case .relayed(let receiver, let content):
            // A late offer would replace the one that the receiver needs.
            if case .offer(let offer) = content,
                !objects.directory.allows(transfer: offer.transfer, from: store, to: receiver)
            {
                return
            }
            objects.send(.relayed(store, content), attachments, to: receiver)
        case .command, .report: break
        }
    }

    private func run(_ action: DirectoryAction) {
        switch action {
        case .command(let command, let store): objects.send(.command(command), to: store)
        case .addHolder(let id, let store):
            guard let task = objects.task(withValue: id), let worker = core.worker(store) else { return }
            absorbValueEvent(.copied(task, to: worker))
        case .removeHolder(let id, let store):
            guard let task = objects.task(withValue: id), let worker = core.worker(store) else { return }
            absorbValueEvent(.evicted(task, from: worker))
        case .reportLoss(let id): lose(id)
        }
    }

    private func take(_ output: StoreOutput) {
        switch output {
        case .message(let message, let attachments): route(message, attachments, from: .scheduler)
        case .warning(let text): logger.warning("\(text)")
        case .information(let text): logger.info("\(text)")
        case .ready(let claim):
            let use = objects.takeUse(claim)
            guard case .dispatch(let dispatch) = use else { return results.serve(use, claim) }
            staging.send(staged: dispatch)
            objects.store.release(claim, now: now)
        case .failed(let claim, let failure):
            let use = objects.takeUse(claim)
            guard case .dispatch(let dispatch) = use else { return results.fail(use, failure) }
            staging.fail(staged: dispatch, failure)
        }
    }

    private func lose(_ id: ObjectID) {
        let ofValue = objects.task(withValue: id)
        guard let task = objects.takeOwner(id) else { return }
        if ofValue != nil, objects[task].putOutcome != nil {
            // The store may still be busy with the old object.
            results.values.storePut(task, number: id.number &+ 1)
        } else if ofValue != nil {
            objects[task].value = nil
            telemetry.count(\.valuesLost)
            absorbValueEvent(.lost(task))
        } else if objects[task].arguments?.object.id == id {
            objects[task].areArgumentsLost = true
        }
    }

    /// When `tend` has something to do. Only while objects are in use.
    var objectsDue: Instant { min(objects.due, results.transfersDue) }

    /// Lets directory and store work once.
    func tend() {
        for action in objects.decide() { run(action) }
        if now >= objects.store.wakeUp { objects.store.turn(now: now) }
        results.values.tendTickets()
        let lacksRoom = objects.store.lacksRoom
        while let output = objects.store.nextOutput() { take(output) }
        results.tendDeliveries(lacksRoom: lacksRoom)
        ends.commitProtected()
        results.outcomes.deliverSettledPuts()
    }

    /// No attempt follows this record, so the worker can say goodbye when it has ended or returned those
    /// before it. An attempt that crossed the goodbye would count as possibly started.
    func sendDrain(to worker: WorkerPeer, flags: UInt8) {
        if objects.hasStore {
            objects.tell(.draining(worker.about.session))
            staging.recallStaged(for: worker)
            if state.isDurable { dropBeforeStop(at: worker) }
        }
        worker.link.beginRecord(.drain, flags: flags)
        worker.link.endRecord()
    }

    /// A worker in this process drains, usually because the process is about to end. If no other worker can
    /// take the values of durable sessions, they are dropped. Moving them to the scheduler's store, perhaps
    /// from disk to disk, would only delay the end.
    private func dropBeforeStop(at worker: WorkerPeer) {
        guard worker.storeSite == .embedded,
            peers.allWorkers().allSatisfy({ $0 === worker || $0.store == nil })
        else { return }
        for client in peers.allClients() where client.isDurable {
            for task in core.tasks(of: client.handle) where objects[task].protection.isRecomputable {
                guard let id = objects[task].value?.object.id else { continue }
                objects.send(.command(.free(id)), to: worker.about.session)
                objects.tell(.noticed(.dropped(id), by: worker.about.session))
            }
        }
    }

    /// Takes a copy that a returning worker has. The directory frees it if no outcome refers to it.
    private func takeAnnounced(_ id: ObjectID, isKept: Bool, of worker: WorkerPeer) {
        objects.beginUse()
        worker.unannounced.remove(id)
        let store = worker.about.session
        guard let task = core.task(id.task), core.lacksValue(task), !objects.directory.contains(id),
            objects[task].value == nil, let reference = tasks[task].outcome?.storedValue(),
            reference.object.id == id
        else { return objects.tell(.noticed(.stored(id, isKept: isKept), by: store)) }
        if !isKept { objects.send(.command(.keep(reference.object)), to: store) }
        objects.bringBack(reference, of: task, at: store)
    }
}

extension StoreReport {
    /// Nil unless attempts or transfers wait for the disk.
    var delayByDisk: String? {
        guard awaitedDiskBytes > 0 else { return nil }
        return "tasks wait for its disk, which has \(sizeText(awaitedDiskBytes)) to write or read; if that "
            + "lasts, choose a faster one with --spill, or raise --object-memory"
    }
}
