// If the connection of a worker was closed and its lease has expired, the worker is considered dead, and the
// tasks that ran on it may be the cause. If the same process joins again, it was only disconnected, and the
// blame is cleared.

import Logging
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

/// A worker that died while a task was running on it, or may have been running.
struct Blame {
    let worker: WorkerHandle
    let name: String
}

extension SchedulerLoop {
    /// Clears the blame for the death of a worker if the process that has just joined is that worker.
    mutating func clearBlameIfRejoined(_ hello: Hello) {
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
}
