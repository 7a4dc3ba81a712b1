// Connects the debuggers in tasks with the clients of these tasks, one at a time for each client; see
// docs/internals/debugging.md.

import SchedulerCore
import Services
import SessionTransport
import TaskModel
import Wire

extension Limits {
    /// How long a step keeps its turn. It may be waiting for a task that has stopped too.
    fileprivate static let debuggerStepTimeout: Microseconds = 3_000_000
}

final class Breakpoints: Part {
    private final class Debugger {
        /// Its last message `paused`.
        var stop: DebugMessage
        let worker: SessionID
        var isAdmitted = false
        var client: SessionID?
        /// The link on which the client has got its last question; nil until it has its turn.
        var shownOn: TransportHandle?
        /// A prompt or a request for source, until it is answered.
        var question: DebugMessage?
        var isQuestionShown = false
        var stepEnds = Microseconds.max
        /// The task and those that have submitted it, while their time limits are paused.
        var paused: [(task: TaskHandle, worker: SessionID?)] = []

        init(_ stop: DebugMessage, worker: SessionID) {
            self.stop = stop
            self.worker = worker
        }
    }

    let tables: Tables
    /// In the order of their turns.
    private var debuggers: [Debugger] = []

    init(_ tables: Tables) { self.tables = tables }

    var wakeUp: Microseconds { debuggers.reduce(.max) { min($0, $1.stepEnds) } }

    func take(_ message: DebugMessage, from worker: SessionID, _ host: ServiceHost) {
        guard
            let debugger = debuggers.first(where: { $0.stop.number == message.number && $0.worker == worker })
        else {
            // Any other message has crossed a refusal.
            if message.kind == .paused { debuggers.append(Debugger(message, worker: worker)) }
            return
        }
        switch message.kind {
        case .paused:
            debugger.stop = message
            debugger.isAdmitted = false
            debugger.stepEnds = .max
        case .prompt, .sourceRequest: debugger.question = message
        case .stepping:
            resumeLimits(of: debugger)
            debugger.stepEnds = host.now + Limits.debuggerStepTimeout
        case .continued: remove(debugger, showing: message.text)
        case .stackRequest, .stack, .dumpRequest, .dumped, .answer, .refused:
            host.warn(
                DebugMessage.service, "worker \(worker) has sent the unexpected message \(message.kind)")
        }
    }

    func answer(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let arguments = try call.arguments("text", "refusal")
        guard let debugger = debuggers.first(where: { "\($0.stop.number)" == call.name }),
            debugger.client == call.id.session, debugger.isQuestionShown
        else { throw ServiceFailure(.lost, "no such debugger waits for this client") }
        if let reason = try arguments.text("refusal") {
            refuse(debugger, reason, host)
        } else {
            send(debugger.stop.reply(.answer, try arguments.text("text") ?? ""), to: debugger.worker)
            debugger.question = nil
            debugger.isQuestionShown = false
        }
        host.answer(call, .null)
    }

    func decide(_ host: ServiceHost) {
        if debuggers.isEmpty { return }
        // The scheduler learns of a direct call from its client, which may be slower than the worker.
        for debugger in debuggers where !mayBeDirect(debugger.stop.attempt) {
            let attempt = debugger.stop.attempt
            if host.now >= debugger.stepEnds {
                remove(debugger, showing: "")
                continue
            }
            guard let task = core.task(attempt.task), core.snapshot(of: task)?.attempt == attempt.number,
                execution(of: task)?.worker.about.session == debugger.worker
            else {
                send(debugger.stop.reply(.refused, "its task has ended"), to: debugger.worker)
                remove(debugger, showing: debugger.stepEnds == .max ? "\nThe task has ended.\n" : "")
                continue
            }
            let lineage = debugger.isAdmitted ? [] : withAncestors(task)
            debugger.client = lineage.last.map { core.id(of: $0).session } ?? debugger.client
            guard listener(of: debugger) != nil else {
                refuse(debugger, "no client of the task is at a terminal or in a notebook", host)
                continue
            }
            if !debugger.isAdmitted { admit(debugger, pausing: lineage, host) }
        }
        var busyClients = Set(debuggers.lazy.filter { $0.shownOn != nil }.map(\.client))
        for debugger in debuggers where debugger.question != nil {
            if debugger.shownOn != nil || busyClients.insert(debugger.client).inserted {
                showQuestion(of: debugger)
            }
        }
    }

    private func withAncestors(_ task: TaskHandle) -> [TaskHandle] {
        var lineage = [task]
        while let parent = lineage.last.flatMap({ family(of: $0).parent }).flatMap({ core.task($0) }),
            !lineage.contains(parent)
        {
            lineage.append(parent)
        }
        return lineage
    }

    private func listener(of debugger: Debugger) -> ClientPeer? {
        guard let client = debugger.client.flatMap({ client($0) }), !client.isClosed, client.transport != nil,
            client.hello.fields[DebugMessage.service]?.flag == true
        else { return nil }
        return client
    }

    private func admit(_ debugger: Debugger, pausing lineage: [TaskHandle], _ host: ServiceHost) {
        debugger.isAdmitted = true
        for task in lineage {
            absorb(.debuggerEntered(task))
            // The worker of the stopped task has paused that one already.
            guard task != lineage.first, let (attempt, worker) = execution(of: task),
                host.workers[worker.about.session]?.contains(DebugMessage.service) == true
            else {
                debugger.paused.append((task, nil))
                continue
            }
            worker.link.write(DebugMessage(.paused, attempt, number: ~debugger.stop.number).encoded)
            debugger.paused.append((task, worker.about.session))
        }
        send(debugger.stop.reply(.answer), to: debugger.worker)
    }

    private func resumeLimits(of debugger: Debugger) {
        // With a number of its own, this cannot end a later pause that the executor has begun meanwhile.
        let message = DebugMessage(.continued, debugger.stop.attempt, number: ~debugger.stop.number)
        for (task, worker) in debugger.paused {
            absorb(.debuggerLeft(task))
            if let worker { send(message, to: worker) }
        }
        debugger.paused = []
    }

    private func showQuestion(of debugger: Debugger) {
        guard let client = listener(of: debugger) else { return }
        let isNew = debugger.shownOn != client.transport
        guard let question = debugger.question, isNew || !debugger.isQuestionShown else { return }
        if isNew {
            let heading = "isthmus: task \(question.attempt.task) has stopped in the debugger\n"
            client.link.write(question.reply(.paused, heading).encoded)
        }
        client.link.write(question.encoded)
        debugger.shownOn = client.transport
        debugger.isQuestionShown = true
    }

    private func refuse(_ debugger: Debugger, _ reason: String, _ host: ServiceHost) {
        let stop = debugger.stop
        host.warn(stop.text, "task \(stop.attempt.task) has passed a breakpoint at \(stop.text): \(reason)")
        send(stop.reply(.refused, reason), to: debugger.worker)
        remove(debugger, showing: "")
    }

    private func remove(_ debugger: Debugger, showing text: String) {
        resumeLimits(of: debugger)
        debuggers.removeAll { $0 === debugger }
        guard debugger.shownOn != nil else { return }
        listener(of: debugger)?.link.write(debugger.stop.reply(.continued, text).encoded)
    }

    private func send(_ message: DebugMessage, to session: SessionID) {
        if let worker = worker(session), !worker.isClosed { worker.link.write(message.encoded) }
    }
}
