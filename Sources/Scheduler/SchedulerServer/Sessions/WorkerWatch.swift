// Takes what workers and gossip say about the condition of workers, and tells the core which are paused.

import Logging
package import SchedulerCore
import SessionTransport
import StateStore
import TaskModel
import Wire

extension Limits {
    /// A worker that is short of memory and has done no work for so long takes one more task. Its tasks may
    /// be waiting for that one, at a queue or a barrier.
    static let stalledWorkerDelay = Interval.seconds(30)
    /// An executor that uses less in that time is waiting or polling.
    static let workingCpuSecondsMin = 3.0
}

final class WorkerWatch: Part {
    let tables: Tables
    private let acceptor: Acceptor

    /// Process tokens. They also apply to workers that join later.
    private var suspects: Set<UInt64> = []
    /// The peers that the acceptor spares while the network is in doubt; see `OutageWatch`.
    private var overdue: Set<TransportHandle> = []

    init(_ basics: Basics) {
        tables = basics.tables
        acceptor = basics.acceptor
    }

    /// Gives spared workers no new tasks, and tells the store who is heard. Call it after a turn's input.
    func followOutages() {
        if state.isDurable {
            let (near, far) = (acceptor.reception.nearAt, acceptor.reception.farAt)
            state.store.note(Audience(nearAt: near, farAt: far, asOf: now))
        }
        if self.overdue.isEmpty, acceptor.reception.overdue.isEmpty { return }
        let (before, overdue) = (self.overdue, acceptor.reception.overdue)
        guard leadership.isLeader, overdue != before else { return }
        self.overdue = overdue
        if before.isEmpty {
            logger.warning(
                "the network may be down: silent peers keep what they hold, for up to --outage-max")
        } else if overdue.isEmpty {
            logger.notice("no peer is kept beyond its lease any more")
        }
        for transport in overdue.symmetricDifference(before) {
            guard case .worker(let worker) = peers[transport] else { continue }
            set(.silent, to: overdue.contains(transport), of: worker)
        }
    }

    func suspect(_ processTokens: Set<UInt64>) {
        suspects = processTokens
        for worker in peers.allWorkers() { applySuspicion(to: worker) }
    }

    func take(report fields: [Field], of worker: WorkerPeer) throws(WireError) {
        guard let usage = try NodeUsage(fields) else { return }
        let isShort = fields["short_of_memory"]?.flag == true
        set(.shortOfMemory, to: isShort, of: worker)
        worker.usage = usage
        // A report covers a second.
        worker.quiet.cpuSeconds += usage.executors.map(\.cpu).max() ?? 0
        if !isShort || worker.quiet.cpuSeconds >= Limits.workingCpuSecondsMin {
            worker.quiet = (now, 0)
        } else if now - worker.quiet.since >= Limits.stalledWorkerDelay {
            worker.quiet = (now, 0)
            absorb(.pause(worker.handle, .stalled))
        }
    }

    func applySuspicion(to worker: WorkerPeer) {
        guard let token = worker.processToken else { return }
        set(.suspected, to: suspects.contains(token), of: worker)
    }

    func setSurplus(_ isSurplus: Bool, worker id: SessionID) {
        guard let handle = core.worker(id) else { return }
        absorb(.pause(handle, isSurplus ? .began(.surplus) : .ended(.surplus)))
    }

    private func set(_ reason: PauseReasons, to holds: Bool, of worker: WorkerPeer) {
        guard !worker.isDraining, core.pauses(of: worker.handle).contains(reason) != holds else { return }
        absorb(.pause(worker.handle, holds ? .began(reason) : .ended(reason)))
        let why = reason.texts.joined()
        logger.log(
            level: holds ? .warning : .info, holds ? "worker paused: \(why)" : "worker no longer \(why)",
            metadata: worker.about.metadata)
    }
}

extension PauseReasons {
    /// As in listings.
    package var texts: [String] {
        let all: [(reason: PauseReasons, text: String)] = [
            (.shortOfMemory, "short of memory"), (.suspected, "suspected by gossip"), (.silent, "silent"),
            (.failing, "unable to start executors"), (.joining, "not stored yet"),
            (.surplus, "not needed by the autoscaler"),
        ]
        return all.filter { contains($0.reason) }.map(\.text)
    }

    /// For a task that `workers` could run. These are the reasons of the first paused one.
    func explanation(worker: String, paused: UInt32, workers: UInt32) -> String {
        var text =
            "waits for a worker: \(worker) is paused, because it is \(texts.joined(separator: " and "))"
        if workers > 1 { text += "; paused are \(paused) of the \(workers) workers that can run it" }
        if paused < workers { return text + ", and the others are busy" }
        return self == .shortOfMemory ? text + "; it runs one task at a time (see --memory-pause)" : text
    }
}

extension SchedulerControl {
    /// Pauses the workers with these process tokens, and resumes those that were suspected before.
    package func suspect(processTokens: Set<UInt64>) async throws(ControlError) {
        try await askAnyRole { .success($0.sessions.watch.suspect(processTokens)) }
    }
}
