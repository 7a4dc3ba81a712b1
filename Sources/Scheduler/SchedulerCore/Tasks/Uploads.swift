// Tasks whose large arguments, or whose value that is put, are still on their way from the client.
//
// Such a task waits as it does for a dependency. It therefore takes no slot, and it can be cancelled, pass
// its deadline and have dependents like any other. Not for a session whose facts are stored.

package import TaskModel

/// How the upload of a task has ended. The task must still wait for it; see `awaitsUpload`.
package enum UploadEvent: Sendable, BitwiseCopyable {
    case argumentsArrived(TaskHandle)
    /// The value of a task from `admitPut` is in a store.
    case valueArrived(TaskHandle, Codec, bytes: Int)
    /// The server has no memory for the upload, so the task is refused.
    case failed(TaskHandle)
}

extension Scheduler {
    /// Lets a task that was just admitted wait for its upload. Returns false if it has ended already.
    package mutating func awaitUpload(_ task: TaskHandle) -> Bool {
        if case .waiting(let missing) = tasks[task.row].phase {
            tasks.update(.waiting(missing: missing + 1), task.row)
        } else if case .ready = tasks[task.row].phase {
            queues.remove(task.row, &tasks)
            tasks.enter(.waiting(missing: 1), task.row)
        } else {
            return false
        }
        stored.isInUse = true
        stored.uploading.insert(task.row)
        return true
    }

    /// Whether the task still waits for its upload.
    package func awaitsUpload(_ task: TaskHandle) -> Bool {
        isLive(task) && tasks[task.row].phase.name == .waiting && stored.uploading.contains(task.row)
    }

    @inline(never) mutating func absorb(_ event: UploadEvent, now: Instant, into actions: inout [Action]) {
        switch event {
        case .argumentsArrived(let task):
            endUpload(task)
            supplied(task.row, now: now)
        case .valueArrived(let task, let codec, let bytes):
            endUpload(task)
            endPut(task.row, codec: codec, bytes: bytes, storage: .stored, now: now, into: &actions)
        case .failed(let task):
            endUpload(task)
            conclude(task.row, .refused, .limitExceeded, now: now, into: &actions)
            announce(now: now, into: &actions)
        }
    }

    private mutating func endUpload(_ task: TaskHandle) {
        precondition(awaitsUpload(task), "only a task that waits for its upload gets one")
        stored.uploading.remove(task.row)
    }
}
