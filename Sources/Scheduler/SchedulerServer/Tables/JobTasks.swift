// The tasks that a job submits belong to the job's batch, to any depth. They stay in the session of the
// client inside the job, because the job may wait for them there. That client is shared by all tasks of its
// process, so the batch is noted for each task. When the client is gone, its session stays until they end.
//
// The tasks that any other task has submitted get the same treatment once that has returned or raised.

import SchedulerCore
import TaskModel
import Wire

/// The unfinished tasks of one session that jobs have submitted, by their sequence numbers.
struct JobTasks {
    /// The name is empty for the job of a service and for a plain task, which have no batch.
    private var batches: [UInt64: String] = [:]
    private(set) var members: [ExactName: Set<UInt64>] = [:]

    var isEmpty: Bool { batches.isEmpty }

    func batch(of sequence: UInt64) -> String? { batches[sequence] }

    mutating func insert(_ sequence: UInt64, into batch: String) {
        remove(sequence)
        batches[sequence] = batch
        members[batch, default: []].insert(sequence)
    }

    mutating func remove(_ sequence: UInt64) {
        guard let batch = batches.removeValue(forKey: sequence) else { return }
        members[batch]?.remove(sequence)
        if members[batch]?.isEmpty == true { members[batch] = nil }
    }
}

extension ClientPeer {
    /// The batch of what this task submits; nil if it is neither a job nor a task of one.
    func batchOfJob(_ sequence: UInt64) -> String? {
        if isJob { return "" }
        return batch?.kind == .detached ? batch?.name : jobTasks.batch(of: sequence)
    }

    /// Whether its session is only kept for the tasks of jobs.
    var isKeptForJobs: Bool { isInsideTask && batch?.kind == .abandoned }
}

extension PeerTable {
    func addJobTask(_ sequence: UInt64, of client: ClientPeer, to batch: String) {
        client.jobTasks.insert(sequence, into: batch)
        directory.withJobTasks.insert(client.handle)
    }

    func removeJobTask(_ sequence: UInt64, of client: ClientPeer) {
        client.jobTasks.remove(sequence)
        if client.jobTasks.isEmpty { directory.withJobTasks.remove(client.handle) }
    }

    /// The tasks that the jobs of a batch have submitted, or those of all batches if `name` is nil.
    func jobTasks(named name: String?) -> [(batch: String, client: ClientPeer, sequences: Set<UInt64>)] {
        let clients = directory.withJobTasks.sorted { $0.index < $1.index }.compactMap { client($0) }
        return clients.flatMap { client in
            let members = client.jobTasks.members
            let names = name.map { [$0] } ?? members.keys.sorted().map(\.text)
            return names.compactMap { batch in
                batch.isEmpty ? nil : members[batch].map { (batch: batch, client: client, sequences: $0) }
            }
        }
    }
}

extension Part {
    /// Call it for each new task that another one has submitted.
    func noteNested(_ task: TaskHandle, parent: TaskID, of client: ClientPeer) {
        guard client.isInsideTask, client.batch == nil, core.actor(task) == nil else { return }
        let sequence = tasks[task].id.sequence
        if let batch = self.client(parent.session)?.batchOfJob(parent.sequence) {
            return peers.addJobTask(sequence, of: client, to: batch)
        }
        guard let found = core.task(parent).flatMap({ core.snapshot(of: $0) }), found.phase != .ended,
            found.phase != .settled
        else { return peers.addJobTask(sequence, of: client, to: "") }
        let first = peers.directory.nested[parent]?[client.handle]?.lowerBound ?? sequence
        peers.directory.nested[parent, default: [:]][client.handle] = first...sequence
    }

    /// Call it when a task has ended, and when it is forgotten.
    func handOverNested(of parent: TaskHandle) {
        guard tasks.holds(parent), let spans = peers.directory.nested.removeValue(forKey: tasks[parent].id),
            !tasks[parent].isMade, let status = tasks[parent].outcome?.head().status,
            status == .value || status == .exception
        else { return }
        for (session, span) in spans {
            guard let client = peers.client(session) else { continue }
            for task in core.tasks(of: session, first: span.lowerBound, count: UInt64(span.count)) {
                guard let found = core.snapshot(of: task), found.phase != .ended, found.phase != .settled,
                    core.actor(task) == nil, family(of: task).parent == tasks[parent].id
                else { continue }
                peers.addJobTask(found.id.sequence, of: client, to: "")
            }
        }
    }
}

extension CommitWriter {
    /// Call it before the submission is written, so that no scheduler knows the task without its batch.
    func write(batchOf sequence: UInt64, by client: ClientPeer) {
        guard let batch = client.jobTasks.batch(of: sequence) else { return }
        write(.submittedByJob, client.about.session) {
            bytes.uint64(sequence)
            text(batch)
        }
    }
}
