// Records which tasks were blamed for the death of which workers, so that the blame can be cleared.
//
// A worker whose connection was closed counts as dead when its lease expires. If the same process rejoins
// later, it was only disconnected, and no task has killed it.

import TaskModel

/// The most recent blames, in a ring buffer.
struct Blames {
    private struct Blame: BitwiseCopyable {
        let worker: WorkerHandle
        let task: TaskHandle
        var isCleared = false
    }

    private var blames: [Blame] = []
    /// The index of the oldest one, once all entries are in use.
    private var oldest = 0

    mutating func add(_ task: TaskHandle, _ worker: WorkerHandle) {
        let blame = Blame(worker: worker, task: task)
        if blames.count < Limits.blamesKeptMax {
            blames.append(blame)
        } else {
            blames[oldest] = blame
            oldest = (oldest + 1) % Limits.blamesKeptMax
        }
    }

    /// Returns the tasks that were blamed for the death of this worker, but only once, however often the
    /// worker joins. O(number of stored blames).
    mutating func clear(_ worker: WorkerHandle) -> [TaskHandle] {
        let found = blames.indices.filter { blames[$0].worker == worker && !blames[$0].isCleared }
        for index in found { blames[index].isCleared = true }
        return found.map { blames[$0].task }
    }
}

extension Scheduler {
    /// Clears the blame of all tasks for the loss of this worker, which turned out to be alive.
    mutating func acquit(_ worker: WorkerHandle) {
        for task in blames.clear(worker) where isLive(task) {
            tasks[task.row].losses.acquit()
        }
    }
}
