// Connects the directory with the stores: those of workers by records, the scheduler's own by calls.

import Logging
import ObjectCore
import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

extension SchedulerLoop {
    /// Registers the store of a worker that has joined.
    mutating func addStore(of worker: WorkerPeer, _ hello: Hello, memoryMax: Int) {
        let transport = hello.fields["transport"]?.string
        let site: StoreSite = transport == "inproc" ? .embedded : transport == "ipc" ? .local : .remote
        var report = StoreReport()
        report.memoryMax = memoryMax
        (worker.store, worker.storeSite) = (report, site)
        objects?.absorb(.joined(worker.about.session, site, memoryMax: memoryMax), now)
    }

    mutating func takeStoreRecord(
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
        guard let objects else { return }
        switch message {
        case .notice(let notice): objects.absorb(.noticed(notice, by: store), now)
        case .relayed(let receiver, let content):
            // A late offer would replace the one that the receiver needs.
            if case .offer(let offer) = content,
                !objects.directory.allows(transfer: offer.transfer, from: store, to: receiver)
            {
                return
            }
            send(.relayed(store, content), attachments, to: receiver)
        case .command, .report: break
        }
    }

    func send(_ message: StoreMessage, _ attachments: [MessagePart] = [], to store: SessionID) {
        if store == .scheduler {
            objects?.store.take(message, attachments, now: now)
        } else if let worker = core.worker(store).flatMap({ peers.worker($0) }), worker.store != nil {
            worker.link.write(message, attachments)
        }
    }

    /// Lets directory and store work until neither has anything more to do in this turn.
    mutating func tendObjects() {
        guard let objects else { return }
        while now >= objects.due {
            if now >= objects.directory.wakeUp {
                objects.directory.decide(now: now, into: &objects.actions)
                logStrandedStores(objects)
            }
            let pending = objects.actions
            objects.actions.removeAll(keepingCapacity: true)
            for action in pending { run(action, objects) }
            if now >= objects.store.wakeUp { objects.store.turn(now: now) }
            let lacksRoom = objects.store.lacksRoom
            while let output = objects.store.nextOutput() { take(output, objects) }
            tendDeliveries(lacksRoom: lacksRoom, objects)
            if !objects.uncommitted.isEmpty { commitProtected(objects) }
            if !objects.unsettledPuts.isEmpty { deliverSettledPuts(objects) }
            settle()
        }
    }

    private mutating func run(_ action: DirectoryAction, _ objects: ObjectTables) {
        switch action {
        case .command(let command, let store): send(.command(command), to: store)
        case .addHolder(let id, let store):
            guard let task = task(withValue: id), let worker = core.worker(store) else { return }
            absorbValueEvent(.copied(task, to: worker))
        case .removeHolder(let id, let store):
            guard let task = task(withValue: id), let worker = core.worker(store) else { return }
            absorbValueEvent(.evicted(task, from: worker))
        case .reportLoss(let id): lose(id, objects)
        }
    }

    private mutating func take(_ output: StoreOutput, _ objects: ObjectTables) {
        switch output {
        case .message(let message, let attachments): route(message, attachments, from: .scheduler)
        case .warning(let text): logger.warning("\(text)")
        case .ready(let claim):
            switch objects.uses.removeValue(forKey: claim) {
            case .dispatch(let dispatch): send(staged: dispatch, objects)
            case .delivery(let task): deliverFetched(task, objects)
            case .copies(let task): copyFetched(task, objects)
            case .chunks(let delivery, _):
                // The claim stays until the value has been sent.
                if let id = delivery.claim?.object.id { delivery.pinned = (objects.store.value(id), now) }
                return
            case nil: break
            }
            objects.store.release(claim, now: now)
        case .failed(let claim, let failure):
            switch objects.uses.removeValue(forKey: claim) {
            case .dispatch(let dispatch): fail(staged: dispatch, failure, objects)
            case .delivery(let task): failDelivery(of: task, failure)
            case .copies(let task): failCopies(of: task, failure)
            case .chunks(let delivery, let client):
                end(delivery, to: client, objects)
                if !client.isClosed { failDelivery(of: delivery.task, failure) }
            case nil: break
            }
        }
    }

    /// The task whose committed value this object is.
    private func task(withValue id: ObjectID) -> TaskHandle? {
        guard let objects, let task = objects.owners[id], objects[task].value?.object.id == id else {
            return nil
        }
        return task
    }

    private mutating func lose(_ id: ObjectID, _ objects: ObjectTables) {
        let ofValue = task(withValue: id)
        guard let task = objects.owners.removeValue(forKey: id) else { return }
        if ofValue != nil, objects[task].putOutcome != nil {
            // The store may still be busy with the old object.
            storePut(task, number: id.number &+ 1, objects)
        } else if ofValue != nil {
            objects[task].value = nil
            counters.valuesLost &+= 1
            absorbValueEvent(.lost(task))
        } else if objects[task].arguments?.object.id == id {
            objects[task].areArgumentsLost = true
        }
    }

    mutating func absorbValueEvent(_ event: ValueEvent) {
        if let objects { objects.hasNews = true }
        absorb(.value(event))
    }

    // MARK: Listings

    /// The stores of the workers, and then the scheduler's own.
    func storeReports() -> [(name: String, session: SessionID, report: StoreReport)] {
        guard let objects else { return [] }
        var ofWorkers = peers.allWorkers().compactMap { worker in
            worker.store.map { (name: worker.about.name, session: worker.about.session, report: $0) }
        }
        for (store, bytes) in objects.directory.stranded {
            guard let index = ofWorkers.firstIndex(where: { $0.session == store }) else { continue }
            ofWorkers[index].report.trouble = Self.describeStranded(bytes)
        }
        return ofWorkers + [("scheduler", .scheduler, objects.store.report)]
    }

    private func logStrandedStores(_ objects: ObjectTables) {
        for (store, bytes) in objects.directory.stranded {
            guard let worker = core.worker(store).flatMap({ peers.worker($0) }), !worker.isLoggedAsStranded
            else { continue }
            worker.isLoggedAsStranded = true
            logger.warning(
                "a worker waits: \(Self.describeStranded(bytes))", metadata: metadata(worker.about))
        }
    }

    private static func describeStranded(_ bytes: Int) -> String {
        "it drains, and no other store has room for its objects (\(sizeText(bytes))); start another worker "
            + "or release values, or they are dropped when the drain times out"
    }

    /// Answers `client.memory()`.
    mutating func reportMemory(_ request: UInt64, to client: ClientPeer) {
        let stores = storeReports().map { name, session, report in
            let texts = [("name", name), ("session", "\(session)"), ("trouble", report.trouble)]
            return NeutralValue.map(
                texts.map { NeutralPair(.string($0), .string($1)) }
                    + StoreReport.figures.map { NeutralPair(.string($0), .int(Int64(report[keyPath: $1]))) })
        }
        Self.write(.memoryReport, request, .array(stores), over: client.link)
    }

    /// For `explain`: what the objects of a task wait for, and which stores are in trouble.
    func objectDetails(of task: TaskHandle) -> [String] {
        guard let objects, let snapshot = core.snapshot(of: task) else { return [] }
        var details: [String] = []
        if let original = core.original(of: task) {
            details.append("computes the value of task \(core.id(of: original)) again, which was lost")
        }
        if objects.uncommitted.contains(where: { $0.attempt.report.task == task }) {
            details.append("its function has returned; the value is being copied to another store")
        }
        if objects[task].hasValue {
            let size = sizeText(objects[task].valueBytes)
            let holders = objects[task].value.map { objects.directory.holders(of: $0.object.id) } ?? []
            let names = storeReports().filter { holders.contains($0.session) }.map(\.name)
            details.append(
                names.isEmpty
                    ? "no store has its value of \(size) now"
                    : "its value of \(size) is held by \(names.joined(separator: ", "))")
        }
        if snapshot.hasEnded { return details + drainDetails(of: task, objects) }
        for (name, session, report) in storeReports() {
            if !report.trouble.isEmpty {
                details.append("the object store of \(name) cannot make room: \(report.trouble)")
            } else if let delay = report.delayByDisk {
                details.append("the object store of \(name) is busy: \(delay)")
            } else if report.transfers > 0, !snapshot.started, let worker = snapshot.worker,
                worker == core.worker(session)
            {
                details.append(
                    "it may wait for its values: the store of \(name) is in the middle of a transfer")
            } else if report.waiting > 0 {
                details.append(
                    "the object store of \(name) is full: \(report.waiting) attempts and transfers wait, "
                        + "for running tasks or for the disk")
            }
        }
        return details
    }

    /// Says why a draining worker still has the value of an ended task.
    private func drainDetails(of task: TaskHandle, _ objects: ObjectTables) -> [String] {
        let holders = objects[task].value.map { objects.directory.holders(of: $0.object.id) } ?? []
        return objects.directory.stranded.filter { holders.contains($0.store) }.map {
            "the worker that holds it waits: \(Self.describeStranded($0.bytes))"
        }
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
