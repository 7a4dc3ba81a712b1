// The clients in the tasks of a worker that uses tcp. Their hellos show the worker's pass, and name their
// executor. Such a session ends with either of them. If it has only the worker's key, it may begin something
// only while the worker has a task.
//
// Nothing is stored for this but the hellos of durable clients: a worker shows its pass to each leader.

import SchedulerCore
import Services
import SessionTransport
import TaskModel
import Wire

/// Where a client runs.
final class TaskAccess {
    private let pass: TaskPass
    private let executor: UInt32
    private let hasBorrowedKey: Bool
    /// Nil while the worker is away.
    private weak var worker: WorkerPeer?

    init?(_ hello: Hello) {
        guard hello.role == .client, let pass = TaskPass(hello.fields) else { return nil }
        self.pass = pass
        executor = UInt32(clamping: hello.fields["executor"]?.unsigned ?? 0)
        hasBorrowedKey = hello.hasBorrowedKey
    }

    // MARK: What a worker's key permits

    static let endedText =
        "a task has access to its cluster only while it runs, and this worker has no task: do this before "
        + "the task returns, or start the worker with ISTHMUS_CLIENT_KEY=FILE, a client.key"

    /// Whether a client has reached this scheduler before its worker, and should try again.
    static func isEarly(_ hello: Hello, in tables: Tables) -> Bool {
        hello.hasBorrowedKey && tables.configuration.givesTasksAccess && worker(of: hello, in: tables) == nil
    }

    static func check(_ hello: Hello, in tables: Tables) throws(HelloRefusal) {
        guard hello.hasBorrowedKey else { return }
        guard tables.configuration.givesTasksAccess else {
            throw HelloRefusal(
                code: .unauthorised, field: "",
                message: "this task needs access to its cluster, which the scheduler withholds: start it "
                    + "without --no-task-access, or the worker with ISTHMUS_CLIENT_KEY=FILE, a client.key")
        }
        // An idle executor keeps its session for its next task, also across a restart of the scheduler.
        if tables.client(hello.session)?.hello.keyName == hello.keyName { return }
        guard hasTask(worker(of: hello, in: tables), in: tables) else {
            throw HelloRefusal(code: .unauthorised, field: "", message: endedText)
        }
    }

    /// Whether the client must not begin anything now. Its session is left open, because closing it could
    /// cross the next task of its executor.
    func isSuspended(in tables: Tables) -> Bool {
        guard hasBorrowedKey else { return false }
        return !Self.hasTask(worker, in: tables)
    }

    static func denial(of call: ServiceCall) -> ServiceReply {
        ServiceFailure(.denied, endedText).reply(to: call.request)
    }

    private static func hasTask(_ worker: WorkerPeer?, in tables: Tables) -> Bool {
        guard let worker, let held = tables.core.snapshot(of: worker.handle)?.held else { return false }
        if held > 0 { return true }
        // An outcome may overtake the last requests of its task, which have another connection.
        guard let last = worker.lastAttemptEnd else { return false }
        return tables.now < last + tables.configuration.workerLease
    }

    private static func worker(of hello: Hello, in tables: Tables) -> WorkerPeer? {
        guard let pass = TaskPass(hello.fields) else { return nil }
        let sessions = tables.peers.allWorkers().filter { worker in
            guard worker.pass == pass else { return false }
            return !hello.hasBorrowedKey || hello.keyName == worker.keyName.map(pass.keyName)
        }
        return sessions.max { $0.about.connectedAt < $1.about.connectedAt }
    }

    // MARK: How long a session lasts

    static func joined(_ client: ClientPeer, in tables: Tables) {
        guard let access = client.access, let worker = worker(of: client.hello, in: tables) else { return }
        access.worker = worker
        worker.link.write(AccessNote([access.executor]).message)
    }

    /// Call it before the worker gets a task.
    static func joined(_ worker: WorkerPeer, in tables: Tables) {
        guard let pass = worker.pass else { return }
        let own = tables.peers.allClients().filter { !$0.hasLeft }.compactMap(\.access).filter {
            $0.pass == pass
        }
        for access in own { access.worker = worker }
        worker.link.write(AccessNote(own.map(\.executor), isComplete: true).message)
    }

    /// If its process has joined again, the clients already belong to the new session.
    static func clients(of worker: WorkerPeer, in peers: PeerTable) -> [ClientPeer] {
        worker.pass == nil ? [] : clients(in: peers) { $0.worker === worker }
    }

    static func clients(endedBy note: AccessNote, of worker: WorkerPeer, in peers: PeerTable) -> [ClientPeer]
    {
        let ended = Set(note.executors)
        return clients(in: peers) { $0.worker === worker && ended.contains($0.executor) }
    }

    static func absentClientsWithoutWorker(in peers: PeerTable) -> [ClientPeer] {
        clients(in: peers) { $0.worker == nil }.filter { $0.transport == nil }
    }

    private static func clients(in peers: PeerTable, where fits: (TaskAccess) -> Bool) -> [ClientPeer] {
        peers.allClients().filter { !$0.hasLeft && $0.access.map(fits) == true }
    }
}
