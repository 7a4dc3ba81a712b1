// The commands of scenarios that stand for the object stores and their directory.

import SchedulerCore
import TaskModel

extension ScenarioWorld {
    mutating func performStored(_ command: Command) throws {
        if command.verb == "put" { return try put(command) }
        if command.verb == "stored" {
            let counts = scheduler.storedValueCounts
            return output.append("\(counts.count) stored values, \(counts.lineageBytes) bytes of lineage")
        }
        for name in try command.tasks() {
            let task = try handle(name)
            let event: ValueEvent =
                switch command.verb {
                case "copied": .copied(task, to: try holder(task, command))
                case "evicted": .evicted(task, from: try holder(task, command))
                case "lost": .lost(task)
                case "want": .wanted(task)
                default: .roomLacked(task, attempt: try attempt(task, command), at: try holder(task, command))
                }
            scheduler.absorb(.value(event), now: now, into: &actions)
        }
    }

    /// `announce` adds a put that waits for its value. `uploading` lets tasks wait for their arguments.
    mutating func performUpload(_ command: Command) throws {
        if command.verb == "announce" { return try put(command) }
        for name in try command.tasks(besides: ["value"]) {
            let task = try handle(name)
            if command.verb == "uploading" {
                if !scheduler.awaitUpload(task) { output.append("\(name) has ended") }
            } else if !scheduler.awaitsUpload(task) {
                output.append("\(name) awaits no upload")
            } else if command.verb == "abort" {
                absorb(.upload(.failed(task)))
            } else if command.has("value") {
                absorb(.upload(.valueArrived(task, .pickle, bytes: 2 << 20)))
            } else {
                absorb(.upload(.argumentsArrived(task)))
            }
        }
    }

    /// A stored value gets a lineage if it can have one, as in the server.
    func storage(of task: TaskHandle) -> ValueStorage {
        scheduler.canRecompute(task, submissionBytes: 0) ? .recomputable(submissionBytes: 0) : .stored
    }

    mutating func noteCopy(of task: TaskHandle, at worker: WorkerHandle) {
        scheduler.absorb(.value(.copied(task, to: worker)), now: now, into: &actions)
    }

    private mutating func put(_ command: Command) throws {
        let (name, sequence) = (try command.first(), try command.number(1))
        let (owner, key, needs) = (try session(name), function("put"), requirement("py"))
        let admission =
            command.verb == "announce"
            ? scheduler.admitPut(
                owner, sequence: sequence, function: key, requirement: needs, now: now, into: &actions)
            : scheduler.put(
                owner, sequence: sequence, function: key, requirement: needs, codec: .pickle,
                bytes: Int(command.value("bytes") ?? "0") ?? 0,
                storage: command.has("stored") ? .stored : .outcome, now: now, into: &actions)
        guard case .admitted(let task) = admission else {
            return output.append("put \(sequence): \(admission)")
        }
        taskNames[task] = "\(name):\(sequence)"
        if command.verb == "announce" { _ = scheduler.awaitUpload(task) }
    }
}
