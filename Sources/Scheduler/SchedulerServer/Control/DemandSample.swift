// The autoscaler's requests to the loop.

import ObjectStore
package import SchedulerCore
import SessionTransport
package import TaskModel
import Wire

/// The tasks and the workers of the pools in one turn.
package struct DemandSample: Sendable {
    package struct Member: Sendable {
        package let status: NodeStatus
        package let pool: Int
        /// Whether it has large values that might not fit into the scheduler's own store.
        package let needsSuccessor: Bool
        /// Whether it has an actor that cannot start again elsewhere.
        package let isPinned: Bool
        /// Whether it has a task that ends by itself, unlike an actor.
        package let hasFiniteTask: Bool
        /// Whether `setSurplus` has paused it.
        package let isSurplus: Bool
    }

    package let epoch: Epoch
    package let workers: Int
    package var demands: [(name: String, needsEngine: Bool, demand: RequirementDemand)] = []
    /// The longest connected first.
    package var members: [Member] = []
}

extension SchedulerControl {
    /// For a standby: the epoch of the last leader whose commits it has read.
    package func lastStoredEpoch() async throws(ControlError) -> Epoch {
        try await askAnyRole { desk in .success(desk.leadership.previousEpoch) }
    }

    /// - Parameters:
    ///   - pools: what each pool offers, and what `explain` says about it from now on.
    ///   - backlogs: the messages that wait for the job of each served queue.
    ///   - poolOf: the pool to which a worker belongs.
    package func demand(
        pools: [(offer: ExpectedOffer, note: String)], backlogs: [SessionID: Int],
        poolOf: @escaping @Sendable (NodeStatus) -> Int?
    ) async throws(ControlError) -> DemandSample {
        try await ask { desk in
            var sample = DemandSample(epoch: desk.leadership.epoch, workers: desk.peers.workerCount)
            var members: [SessionID: Int] = [:]
            let own = desk.objects.ownStore?.report ?? StoreReport()
            for status in desk.inspector.workerNodes().sorted(by: { $0.connectedFor > $1.connectedFor }) {
                guard let pool = poolOf(status), let handle = desk.core.worker(status.session) else {
                    continue
                }
                members[status.session] = pool
                sample.members.append(
                    DemandSample.Member(
                        status: status, pool: pool,
                        needsSuccessor: status.store.map { !own.couldTake($0.report) } ?? false,
                        isPinned: desk.core.hasImmovableActor(handle),
                        hasFiniteTask: desk.core.hasFiniteTask(handle),
                        isSurplus: status.pauses.contains(.surplus)))
            }
            sample.demands = desk.catalog.placements.demands(of: pools, members: members, backlogs: backlogs)
            return .success(sample)
        }
    }

    /// Pauses a worker that is not needed, or ends that pause.
    package func setSurplus(_ isSurplus: Bool, worker id: SessionID) async throws(ControlError) {
        try await ask { desk in .success(desk.sessions.watch.setSurplus(isSurplus, worker: id)) }
    }

    /// Shows a warning in the programs that have unfinished tasks. None gets the same one twice in a row.
    package func warnWaitingClients(_ text: String) async throws(ControlError) {
        try await ask { desk in
            for client in desk.peers.allClients() where client.lastScalingWarning != text {
                guard !client.isInsideTask, client.transport != nil,
                    desk.core.snapshot(of: client.handle)?.unfinished ?? 0 > 0
                else { continue }
                client.lastScalingWarning = text
                client.link.write(ServiceMessage(service: "warnings", Array(text.utf8)))
            }
            return .success(())
        }
    }

    /// Like `drain`, but the worker's `--drain-timeout` does not apply.
    package func drainWithoutTimeout(worker id: SessionID) async throws(ControlError) {
        try await ask { desk in
            if let worker = desk.worker(id) { worker.drainFlags = Record.drainsWithoutTimeout }
            return desk.inspector.drain(id)
        }
    }
}

/// What the autoscaler last said about its pools.
struct PoolNotes {
    var entries: [(worker: ExpectedWorker, note: String)] = []

    /// Continues the advice for a task that no pool fits.
    var remedy: String {
        if entries.isEmpty { return "" }
        return ", or add a pool to the file of --autoscale; nodes on an engine have what the address of `on` "
            + "asks for, as in ray://HOST:10001?gpus=1"
    }

    /// The notes of the pools that could run a task that waits for a slot.
    func details(of handle: TaskHandle, _ core: borrowing Scheduler) -> [String] {
        guard let task = core.snapshot(of: handle), task.state == .ready || task.state == .assigned else {
            return []
        }
        return fitting(task.requirement, core)
    }

    func fitting(_ requirement: RequirementID, _ core: borrowing Scheduler) -> [String] {
        var notes: [String] = []
        for entry in entries where core.fit(requirement, on: entry.worker) > 0 { notes.append(entry.note) }
        return notes
    }
}

extension StoreReport {
    fileprivate func couldTake(_ other: StoreReport) -> Bool {
        let bytes = other.memoryBytes + other.spilledBytes
        // Each object has to fit into memory.
        return other.objects == 0
            || min(bytes, other.memoryMax) <= memoryMax
                && bytes + memoryBytes + spilledBytes - memoryMax <= spillMax
    }
}
