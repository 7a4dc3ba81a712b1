// A cancelled Swift task gives up the task that it awaits, and the tasks that this depends on. Each of
// these is stopped once nobody can use its value: no handle is left, and no other task needs it. That may be
// later, because the cancelled Swift task has its own handles until it has unwound.

import Posix
import TaskModel

/// The place of an unfinished task in its graph.
struct GraphPlace {
    /// Its dependencies, as long as it counts among their `dependents`.
    var needs: [UInt64]
    var dependents: UInt32 = 0
    /// Whether a task that needed it was given up.
    var isGivenUp = false
}

extension ClientSession {
    /// Stops a task, and what was only computed for it.
    func giveUp(_ task: TaskID) {
        let mustWake = state.withLock { state in
            guard task.session == state.id else { return false }
            _ = state.cancel(task.sequence, .evenIfRunning)
            let needs = state.giveUpNeeds(of: task.sequence)
            state.cancelUnneeded(needs)
            return state.mustWake()
        }
        if mustWake { wake.signal() }
    }

    /// Stops a task whose reader has left. Only a reader that was cancelled gives up its graph.
    func stopReading(_ task: TaskID) {
        if Task.isCancelled { giveUp(task) } else { cancel(task, running: true) }
    }

    /// Gives up the dependencies of a task whose submission was cancelled. They end with their last handles.
    func giveUp(dependencies: some Sequence<TaskHandle>) {
        if isDetached { return }
        let tasks = dependencies.map(\.entry.id)
        state.withLock { state in
            for task in tasks where task.session == state.id {
                state.changePlace(of: task.sequence) { $0.isGivenUp = true }
            }
        }
    }
}

extension ClientSession.State {
    mutating func changePlace(of sequence: UInt64, _ change: (inout GraphPlace) -> Void) {
        if let index = entries.index(forKey: sequence) { change(&entries.values[index].place) }
    }

    /// A task has ended, so it needs its dependencies no more.
    mutating func leaveGraph(_ place: GraphPlace) {
        for need in place.needs {
            changePlace(of: need) { $0.dependents -= 1 }
            if entries[need]?.place.isGivenUp == true { cancelUnneeded([need]) }
        }
    }

    /// Cancels those of these tasks that were given up and that nobody needs, and so on upstream.
    mutating func cancelUnneeded(_ candidates: [UInt64]) {
        // Without recursion: a chain may be longer than a stack.
        var candidates = candidates
        while let sequence = candidates.popLast() {
            guard let task = entries[sequence], task.place.isGivenUp, task.place.dependents == 0,
                task.isAbandoned, !task.entry.isAttached
            else { continue }
            // Half a call could spoil an actor that others use, or an effect that cannot be repeated.
            let options = task.entry.options
            _ = cancel(
                sequence, options.role == nil && options.isIdempotent ? .evenIfRunning : .unlessRunning)
            candidates += giveUpNeeds(of: sequence)
        }
    }

    fileprivate mutating func giveUpNeeds(of sequence: UInt64) -> [UInt64] {
        var needs: [UInt64] = []
        changePlace(of: sequence) { swap(&needs, &$0.needs) }
        for need in needs {
            changePlace(of: need) { place in
                place.dependents -= 1
                place.isGivenUp = true
            }
        }
        return needs
    }
}
