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

    /// Lets a client try again if it has reached this scheduler before its worker.
    static func putsOff(_ hello: Hello, _ transport: TransportHandle, in loop: borrowing SchedulerLoop)
        -> Bool
    {
        guard hello.hasBorrowedKey, loop.configuration.givesTasksAccess, worker(of: hello, in: loop) == nil
        else { return false }
        let message = "the worker of this task has not joined"
        loop.acceptor.refuse(transport, .standby, field: "pass", message: message, now: loop.now)
        return true
    }

    static func check(_ hello: Hello, in loop: borrowing SchedulerLoop) throws(HelloRefusal) {
        guard hello.hasBorrowedKey else { return }
        guard loop.configuration.givesTasksAccess else {
            throw HelloRefusal(
                code: .unauthorised, field: "",
                message: "this task needs access to its cluster, which the scheduler withholds: start it "
                    + "without --no-task-access, or the worker with ISTHMUS_CLIENT_KEY=FILE, a client.key")
        }
        // An idle executor keeps its session for its next task, also across a restart of the scheduler.
        if loop.client(hello.session)?.hello.keyName == hello.keyName { return }
        guard hasTask(worker(of: hello, in: loop), in: loop) else {
            throw HelloRefusal(code: .unauthorised, field: "", message: endedText)
        }
    }

    /// Whether the client must not begin anything now. Its session is left open, because closing it could
    /// cross the next task of its executor.
    func isSuspended(in loop: borrowing SchedulerLoop) -> Bool {
        guard hasBorrowedKey else { return false }
        return !Self.hasTask(worker, in: loop)
    }

    static func denial(of call: ServiceCall) -> ServiceReply {
        let failure = ServiceFailure(.denied, endedText)
        let value = NeutralValue(pairs: [
            "code": .string(failure.code.rawValue), "message": .string(failure.message),
        ])
        var reply = ServiceReply(request: call.request, value: value)
        reply.isError = true
        return reply
    }

    private static func hasTask(_ worker: WorkerPeer?, in loop: borrowing SchedulerLoop) -> Bool {
        guard let worker, let held = loop.core.snapshot(of: worker.handle)?.held else { return false }
        if held > 0 { return true }
        // An outcome may overtake the last requests of its task, which have another connection.
        guard let last = worker.lastAttemptEnd else { return false }
        return loop.now < last + loop.configuration.workerLease
    }

    private static func worker(of hello: Hello, in loop: borrowing SchedulerLoop) -> WorkerPeer? {
        guard let pass = TaskPass(hello.fields) else { return nil }
        let sessions = loop.peers.allWorkers().filter { worker in
            guard worker.pass == pass else { return false }
            return !hello.hasBorrowedKey || hello.keyName == worker.keyName.map(pass.keyName)
        }
        return sessions.max { $0.about.connectedAt < $1.about.connectedAt }
    }

    // MARK: How long a session lasts

    static func joined(_ client: ClientPeer, in loop: borrowing SchedulerLoop) {
        guard let access = client.access, let worker = worker(of: client.hello, in: loop) else { return }
        access.worker = worker
        worker.link.write(AccessNote([access.executor]).message)
    }

    /// Call it before the worker gets a task.
    static func joined(_ worker: WorkerPeer, in loop: borrowing SchedulerLoop) {
        guard let pass = worker.pass else { return }
        let own = loop.peers.allClients().filter { !$0.hasLeft }.compactMap(\.access).filter {
            $0.pass == pass
        }
        for access in own { access.worker = worker }
        worker.link.write(AccessNote(own.map(\.executor), isComplete: true).message)
    }

    /// If its process has joined again, the clients already belong to the new session.
    static func left(_ worker: WorkerPeer, in loop: inout SchedulerLoop) {
        if worker.pass != nil { end(in: &loop) { _, access in access.worker === worker } }
    }

    static func take(_ note: AccessNote, from worker: WorkerPeer, in loop: inout SchedulerLoop) {
        let ended = Set(note.executors)
        end(in: &loop) { _, access in access.worker === worker && ended.contains(access.executor) }
    }

    /// Call it when the workers of the last leader have had their time to return.
    static func endWithoutWorker(in loop: inout SchedulerLoop) {
        end(in: &loop) { client, access in access.worker == nil && client.transport == nil }
    }

    private static func end(in loop: inout SchedulerLoop, where isOver: (ClientPeer, TaskAccess) -> Bool) {
        for client in loop.peers.allClients() where !client.hasLeft && !client.isClosed {
            guard let access = client.access, isOver(client, access) else { continue }
            if let transport = client.transport {
                let message = "the worker or the executor of this client has ended"
                loop.acceptor.refuse(transport, .session, field: "session", message: message, now: loop.now)
            }
            loop.returning.absentClients.removeAll { $0.client === client }
            loop.dismiss(client, .gone)
        }
    }
}
