// If the connection of a worker was closed and its lease has expired, the worker is considered dead, and the
// tasks that ran on it may be the cause. If the same process joins again, it was only disconnected, and the
// blame is cleared.

import Logging
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

/// A worker that died while a task was running on it, or may have been running.
private struct Blame {
    let worker: WorkerHandle
    let name: String
}

final class WorkerLosses: Part {
    let tables: Tables

    /// There are at most `Limits.workerLossesMax` per task.
    private var blames: [TaskID: [Blame]] = [:]
    /// Workers that are considered dead, by the id of their process, in case they rejoin.
    private var departed = BoundedTable<UInt64, WorkerHandle>(capacity: Limits.departedWorkersKeptMax)

    init(_ tables: Tables) { self.tables = tables }

    /// Clears the blame for the death of a worker if the process that has just joined is that worker.
    func clearBlameIfRejoined(_ hello: Hello) {
        guard let token = hello.fields["life"]?.unsigned, let worker = departed[token] else { return }
        absorb(.workerRejoined(worker))
        for (task, blamed) in blames where blamed.contains(where: { $0.worker == worker }) {
            blames[task] = blamed.filter { $0.worker != worker }
        }
        logger.notice(
            "a worker that was taken for dead is back: it was cut off, and no task is blamed for that",
            metadata: ["session": "\(hello.session)", "name": "\(hello.fields["name"]?.string ?? "")"])
    }

    /// Whether the process of this worker has already joined with another session, and so abandoned this one
    /// itself.
    func hasRejoined(_ worker: WorkerPeer) -> Bool {
        guard let token = worker.processToken else { return false }
        return peers.allWorkers().contains {
            $0 !== worker && $0.processToken == token && $0.about.connectedAt >= worker.about.connectedAt
        }
    }

    func noteDeath(of worker: WorkerPeer) {
        if let token = worker.processToken { departed.keep(worker.handle, of: token) }
    }

    func blame(_ task: TaskID, for worker: WorkerPeer) {
        blames[task, default: []].append(Blame(worker: worker.handle, name: worker.displayName))
    }

    func clearBlame(of task: TaskHandle) {
        if !blames.isEmpty, tasks.holds(task) { blames[tasks[task].id] = nil }
    }

    func victims(of task: TaskID) -> [String] { (blames[task] ?? []).map(\.name) }
}
