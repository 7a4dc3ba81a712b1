// Answers the requests of operators, from snapshots of the core and from the server's tables.

import Logging
import ObjectStore
import Posix
import SchedulerCore
import SessionTransport
import StateStore
import TaskModel
import Wire

final class Inspector: Part {
    let tables: Tables
    private let acceptor: Acceptor
    private let telemetry: Telemetry
    private let objects: ObjectTables

    init(_ basics: Basics) {
        tables = basics.tables
        acceptor = basics.acceptor
        telemetry = basics.telemetry
        objects = basics.objects
    }

    /// The control API and the monitor both read the state of the whole cluster from here.
    func sample() -> ClusterSample {
        let workers = workerNodes()
        let status = ClusterStatus(
            name: configuration.name, version: ProductVersion.text, epoch: leadership.epoch,
            processID: Posix.processID(), uptime: now - telemetry.startedAt,
            addresses: acceptor.addresses.map(\.description),
            clients: peers.allClients().count { !$0.hasLeft },
            workers: peers.workerCount, slots: core.status().slots, tasks: telemetry.taskCounts(),
            payloadBytes: peers.argumentBytes + tasks.outcomeBytes,
            stopping: leadership.isStopping, counters: telemetry.totals(),
            resources: allResources(of: workers),
            stores: storeStatuses(), stateTrouble: leadership.trouble)
        let named = core.backendSnapshots().map { BackendStatus($0, names: backends) }
        return ClusterSample(
            status: status, isLeader: leadership.isLeader, durability: state.store.durability,
            stateBytes: state.store.storedBytes, workers: workers,
            backends: leadership.isLeader ? named : [])
    }

    /// Only operators see a slow disk as trouble. Clients would take it for a store that has no room.
    private func storeStatuses() -> [StoreStatus] {
        objects.storeReports().map { name, session, report in
            var report = report
            if report.trouble.isEmpty { report.trouble = report.delayByDisk ?? "" }
            return StoreStatus(session: session, name: name, report: report)
        }
    }

    /// Where clients may fetch the objects of the scheduler's own store.
    var chunkAddress: String? { objects.ownStore?.chunkAddress?.description }

    // MARK: Nodes

    func nodes() -> [NodeStatus] {
        workerNodes() + peers.allClients().filter { !$0.hasLeft }.map { node($0) }
    }

    func workerNodes() -> [NodeStatus] { peers.allWorkers().map { node($0) } }

    private func node(_ worker: WorkerPeer) -> NodeStatus {
        let held = core.snapshot(of: worker.handle)
        let running = Int(held?.started ?? 0)
        return NodeStatus(
            session: worker.about.session, kind: .worker,
            state: worker.isDraining ? .draining : liveness(worker.lastHeard), name: worker.about.name,
            host: worker.about.host, processID: worker.about.processID, python: worker.about.python,
            pythonExecutable: worker.pythonExecutable, cloudpickle: worker.about.cloudpickle,
            swiftFunctions: worker.swiftFunctions, labels: worker.labels, backend: worker.about.backend,
            drives: worker.about.drives, slots: Int(worker.slots), running: running,
            queued: max(0, Int(held?.held ?? 0) - running), finished: held?.finished ?? 0,
            residentBytes: worker.residentBytes, memoryLimitBytes: worker.memoryLimit,
            connectedFor: now - worker.about.connectedAt,
            silentFor: now - worker.lastHeard, resources: resources(of: worker), gpus: gpus(of: worker),
            store: worker.store.map {
                StoreStatus(session: worker.about.session, name: worker.about.name, report: $0)
            }, usage: worker.usage, pauses: core.pauses(of: worker.handle), lent: Int(held?.lent ?? 0))
    }

    private func node(_ client: ClientPeer) -> NodeStatus {
        // An idle client sends only heartbeats, which the link handles.
        let lastHeard = max(client.lastHeard, client.link.lastHeard)
        return NodeStatus(
            session: client.about.session, kind: .client, state: liveness(lastHeard),
            name: client.about.name, host: client.about.host, processID: client.about.processID,
            python: client.about.python, cloudpickle: client.about.cloudpickle,
            tasks: Int(core.snapshot(of: client.handle)?.unfinished ?? 0),
            connectedFor: now - client.about.connectedAt, silentFor: now - lastHeard)
    }

    func liveness(_ lastHeard: Instant) -> NodeStatus.State {
        now - lastHeard > Limits.heartbeatInterval * 2 ? .silent : .connected
    }

    // MARK: Tasks

    /// Cursor positions below this are rows of the core's task table. The others are positions in the
    /// history of ended tasks.
    private static var historyPosition: UInt64 { 1 << 32 }

    func page(_ filter: TaskFilter, limit: Int, after cursor: TaskCursor?) -> TaskPage {
        let limit = min(max(1, limit), Limits.controlPageMax)
        var position = cursor?.position ?? 0
        var page = TaskPage(tasks: [], next: nil)
        let wantsLive = filter.states.isEmpty || filter.states != [.ended]
        if position < Self.historyPosition {
            if wantsLive,
                let row = live(filter, limit: limit, from: UInt32(truncatingIfNeeded: position), into: &page)
            {
                page.next = TaskCursor(position: UInt64(row))
                return page
            }
            position = Self.historyPosition
        }
        guard filter.states.isEmpty || filter.states.contains(.ended) else { return page }
        ended(filter, limit: limit, from: Int(position - Self.historyPosition), into: &page)
        return page
    }

    /// Adds unfinished tasks to the page. Returns the row where the next page starts; nil if all rows were
    /// examined and the page is not full.
    private func live(_ filter: TaskFilter, limit: Int, from first: UInt32, into page: inout TaskPage)
        -> UInt32?
    {
        var row = first
        var found: [TaskSnapshot] = []
        while page.tasks.count < limit {
            found.removeAll(keepingCapacity: true)
            let next = core.tasks(from: row, limit: limit - page.tasks.count, into: &found)
            for task in found {
                let summary = summary(of: task)
                if filter.accepts(summary) { page.tasks.append(summary) }
            }
            guard let next else { return page.tasks.count < limit ? nil : .max }
            row = next
        }
        return row
    }

    private func ended(_ filter: TaskFilter, limit: Int, from offset: Int, into page: inout TaskPage) {
        var ended: [EndedTask] = []
        core.ended(limit: Limits.endedTasksKeptMax, into: &ended)
        for place in ended.indices.dropFirst(offset) {
            let summary = summary(of: ended[place])
            guard filter.accepts(summary) else { continue }
            if page.tasks.count == limit {
                page.next = TaskCursor(position: Self.historyPosition + UInt64(place))
                return
            }
            page.tasks.append(summary)
        }
    }

    func summary(of id: TaskID) -> TaskSummary? {
        if let handle = core.task(id), let task = core.snapshot(of: handle), !task.hasEnded {
            return summary(of: task)
        }
        if let ended = core.ended(id) { return summary(of: ended) }
        // The client may keep an ended task for longer than the history does.
        return core.task(id).flatMap { core.snapshot(of: $0) }.map { summary(of: $0) }
    }

    func summary(of task: TaskSnapshot) -> TaskSummary {
        let worker = task.worker.flatMap { peers.worker($0) }
        return TaskSummary(
            id: task.id, state: task.state, name: name(of: task), kind: kind(of: task), attempt: task.attempt,
            worker: worker?.about.session, workerName: worker?.about.name, age: now - task.submitted,
            status: task.hasEnded ? task.status : nil, reason: task.hasEnded ? task.reason : nil, ran: nil)
    }

    func summary(of task: EndedTask) -> TaskSummary {
        let worker = worker(task.worker)
        // Only an executor measures the time, so that of an attempt whose executor has died is unknown.
        let isMeasured =
            task.ranMicroseconds > 0 || task.worker.rawValue == 0 || task.status == .value
            || task.status == .exception
        return TaskSummary(
            id: task.id, state: .ended,
            name: telemetry.history.endedNames[task.id] ?? functions.name(task.function),
            kind: functions.kind(task.function), attempt: task.attempt,
            worker: task.worker.rawValue == 0 ? nil : task.worker, workerName: worker?.about.name,
            age: now - task.submitted, status: task.status, reason: task.reason,
            ran: isMeasured ? .microseconds(Int64(task.ranMicroseconds)) : nil)
    }

    private func name(of task: TaskSnapshot) -> String {
        if task.isConversion { return ConversionFunction.name }
        guard tasks.holds(task.task) else { return "" }
        return displayName(of: tasks[task.task])
    }

    private func kind(of task: TaskSnapshot) -> ExecutorKind {
        task.isConversion ? .python : functions.kind(task.function)
    }

    // MARK: Output

    func output(of id: TaskID) -> TaskOutput? {
        telemetry.history.live.output(of: id, summary(of: id), ended: telemetry.history.outputs[id])
    }

    // MARK: Commands

    func cancel(_ id: TaskID) -> Bool? {
        guard let handle = core.task(id), let task = core.snapshot(of: handle), !task.hasEnded else {
            return core.ended(id) == nil && core.task(id) == nil ? nil : false
        }
        absorb(.cancelRequested(handle, .evenIfRunning))
        return true
    }

    func drain(_ id: SessionID) -> Result<Void, ControlError> {
        guard let handle = core.worker(id), let worker = peers.worker(handle) else {
            return .failure(core.session(id) == nil ? .unknownNode(id) : .notAWorker(id))
        }
        absorb(.drainRequested(handle))
        worker.isDraining = true
        logger.info("worker drains on request", metadata: worker.about.metadata)
        telemetry.publish(.workerDraining(id))
        return .success(())
    }

    // MARK: Resources

    /// The resources of one worker, without those that it does not have.
    private func resources(of worker: WorkerPeer) -> [ResourceUse] {
        guard let usage = core.usage(of: worker.handle) else { return [] }
        return requirements.resourceNames.indices.compactMap { kind in
            guard usage.offered[kind] > 0 else { return nil }
            return ResourceUse(
                name: requirements.resourceNames[kind], offered: usage.offered[kind], taken: usage.taken[kind]
            )
        }
    }

    private func gpus(of worker: WorkerPeer) -> [ResourceUse] {
        let taken = core.usage(of: worker.handle)?.devices ?? []
        return taken.indices.map { place in
            let name = place < worker.gpuNames.count ? worker.gpuNames[place] : "\(place)"
            return ResourceUse(name: name, offered: Resources.wholeDevice, taken: taken[place])
        }
    }

    /// The sum over all workers that accept tasks.
    private func allResources(of workers: [NodeStatus]) -> [ResourceUse] {
        var sums: [ResourceUse] = []
        for worker in workers where worker.state != .draining {
            for use in worker.resources {
                if let place = sums.firstIndex(where: { $0.name == use.name }) {
                    sums[place].offered += use.offered
                    sums[place].taken += use.taken
                } else {
                    sums.append(use)
                }
            }
        }
        return sums
    }
}

extension TaskSnapshot {
    var hasEnded: Bool { phase == .ended || phase == .settled }

    var state: TaskState {
        switch phase {
        case .waiting, .delayed: .waiting
        case .ready, .recording: .ready
        case .following: .assigned
        case .inside: .running
        case .assigned: started ? .running : .assigned
        case .vacant, .ended, .settled: .ended
        }
    }
}

extension TaskFilter {
    func accepts(_ task: TaskSummary) -> Bool {
        (states.isEmpty || states.contains(task.state)) && (session == nil || session == task.id.session)
            && (worker == nil || worker == task.worker)
    }
}
