import SessionTransport
import TaskModel
import Wire
import WorkerCore

/// Passes messages about stacks and breakpoints on; see docs/internals/debugging.md.
extension WorkerLoop {
    func take(fromScheduler message: DebugMessage) throws(WireError) {
        let stopped = executors.living.filter { $0.debuggers[message.number] != nil }
        switch message.kind {
        case .stackRequest: selfWatch.stacks.add(message, at: now)
        case .answer, .refused: for process in stopped { process.write(message) }
        // These two concern an attempt that has submitted the stopped task.
        case .paused:
            guard let process = process(running: message.attempt) else { return }
            pause(process, for: message)
            // Its result may now depend on what the user types, and must not be cached.
            if process.fields[DebugMessage.service] != nil { process.write(message) }
        case .continued: for process in stopped { resume(process, after: message) }
        case .stack, .dumpRequest, .dumped, .stepping, .prompt, .sourceRequest:
            throw WireError("a scheduler does not send the debug message \(message.kind)")
        }
    }

    func take(_ message: DebugMessage, from process: ExecutorProcess) throws(WireError) {
        switch message.kind {
        case .stack, .dumped: return selfWatch.stacks.take(message, of: process, link: link)
        case .paused: pause(process, for: message)
        case .stepping, .continued: resume(process, after: message)
        case .prompt, .sourceRequest: break
        case .stackRequest, .dumpRequest, .answer, .refused:
            throw WireError("an executor does not send the debug message \(message.kind)")
        }
        if link.takesDebugMessages { return link.outgoing.write(message.encoded) }
        process.write(message.reply(.refused, "the scheduler is away"))
    }

    /// The next scheduler knows no debugger, so nobody would answer them.
    func dismissDebuggers() {
        for process in executors.living {
            for message in process.debuggers.values {
                resume(process, after: message)
                guard process.fields[DebugMessage.service] != nil else { continue }
                process.write(message.reply(.refused, "the worker has lost its scheduler"))
            }
        }
    }

    func process(running attempt: AttemptID) -> ExecutorProcess? {
        core.executor(running: attempt).flatMap { executors[$0] }
    }

    private func pause(_ process: ExecutorProcess, for message: DebugMessage) {
        process.debuggers[message.number] = message
        absorb(.debuggerEntered(process.index))
    }

    private func resume(_ process: ExecutorProcess, after message: DebugMessage) {
        process.debuggers[message.number] = nil
        if process.debuggers.isEmpty { absorb(.debuggerLeft(process.index)) }
    }
}
