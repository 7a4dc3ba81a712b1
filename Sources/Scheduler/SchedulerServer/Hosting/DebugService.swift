// Gets the stacks of running tasks from their workers; see docs/internals/debugging.md. It stores nothing.

import SchedulerCore
import Services
import SessionTransport
import TaskModel
import Wire

extension Limits {
    /// A worker that is alive answers within a second.
    fileprivate static let stackAnswerTimeout: Microseconds = 5_000_000
}

final class DebugService: Part, UnstoredService {
    private struct Request {
        let call: Call
        let worker: SessionID
        let heading: String
        let until: Microseconds
    }

    let name = DebugMessage.service
    let tables: Tables
    private let breakpoints: Breakpoints
    private var requests: [UInt64: Request] = [:]
    /// It follows the clock, so that a late answer to an earlier scheduler fits no request.
    private var lastNumber: UInt64 = 0

    init(_ tables: Tables) {
        self.tables = tables
        breakpoints = Breakpoints(tables)
    }

    var wakeUp: Microseconds { requests.values.reduce(breakpoints.wakeUp) { min($0, $1.until) } }

    func call(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        switch call.verb {
        case "stack": try askForStack(call, host)
        case "answer": try breakpoints.answer(call, host)
        default: throw call.unknownVerb
        }
    }

    private func askForStack(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        _ = try call.arguments()
        guard let id = TaskID(call.name) else {
            throw ServiceFailure(.invalid, "\(call.name) is not the id of a task; `isthmus tasks` lists them")
        }
        func say(_ state: String) { host.answer(call, .string("Task \(id) \(state).\n")) }
        guard let handle = core.task(id), let task = core.snapshot(of: handle), !task.hasEnded else {
            if core.task(id) != nil || core.ended(id) != nil { return say("has ended") }
            if id.session == call.id.session { return say("is not running") }
            throw ServiceFailure(.lost, "the scheduler knows no task \(id); `isthmus tasks` lists them")
        }
        guard let (attempt, worker) = execution(of: handle) else {
            return say("is not running; `isthmus explain \(id)` says what it waits for")
        }
        let about = worker.about
        let place = "worker \(about.name.isEmpty ? "\(about.session)" : about.name)"
        guard host.workers[about.session]?.contains(name) == true else {
            return say(
                "runs on the backend \(about.backend); only the tools of that engine can show its stack")
        }
        let function = tasks.holds(handle) ? displayName(of: tasks[handle]) : ""
        let heading =
            "Task \(id)\(function.isEmpty ? "" : " (\(function))"), attempt \(task.attempt), on \(place)"
            + (attempt.task == id ? "" : ", inside task \(attempt.task), which waits for it")
        lastNumber = max(lastNumber + 1, UInt64(clamping: host.now))
        requests[lastNumber] = Request(
            call: call, worker: about.session, heading: heading, until: host.now + Limits.stackAnswerTimeout)
        worker.link.write(DebugMessage(.stackRequest, attempt, number: lastNumber).encoded)
    }

    func take(_ bytes: [UInt8], from worker: SessionID, _ host: ServiceHost) {
        do {
            let message = try DebugMessage(decoding: bytes)
            guard message.kind == .stack else { return breakpoints.take(message, from: worker, host) }
            if requests[message.number]?.worker == worker { finish(message.number, message.text, host) }
        } catch {
            host.warn(name, "a debug message of worker \(worker) cannot be read: \(error)")
        }
    }

    func decide(_ host: ServiceHost) {
        for (number, request) in requests where host.now >= request.until || worker(request.worker) == nil {
            finish(number, "The worker has left, or does not answer.\n", host)
        }
        breakpoints.decide(host)
    }

    private func finish(_ number: UInt64, _ text: String, _ host: ServiceHost) {
        guard let request = requests.removeValue(forKey: number), request.call.isOpen else { return }
        host.answer(request.call, .string("\(request.heading):\n\(text)"))
    }
}

extension Part {
    /// The worker of a task, and the attempt that it knows: the outer one, if a task runs inside another.
    func execution(of task: TaskHandle) -> (attempt: AttemptID, worker: WorkerPeer)? {
        guard let state = core.snapshot(of: task) else { return nil }
        if state.phase == .inside, case .inside(let parent, _, _)? = core.explain(task) {
            return execution(of: parent)
        }
        guard [.assigned, .following].contains(state.phase),
            let worker = state.worker.flatMap({ peers.worker($0) }),
            !worker.isClosed
        else { return nil }
        return (AttemptID(task: state.id, number: state.attempt), worker)
    }
}
