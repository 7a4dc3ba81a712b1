import Logging
import Metrics
import Posix
import SessionTransport
import TaskModel
import Wire
import WorkerCore

/// Performs the actions that the core returns.
extension WorkerLoop {
    func runActions() {
        // Iterate by index, because an action may cause further ones, for example if a process cannot be
        // started.
        var next = 0
        while next < actions.count {
            run(actions[next])
            next += 1
        }
        actions.removeAll(keepingCapacity: true)
    }

    private func run(_ action: Action) {
        switch action {
        case .start(let executor): start(executor)
        case .send(let handle, let seat, let devices): send(handle, to: seat.executor, devices)
        case .retire(let executor): retire(executor)
        case .retract(let handle, let executor): ask(.retract, handle, executor)
        case .stop(let handle, let executor, let timedOut):
            ask(.stop, handle, executor, flags: timedOut ? 1 : 0)
        case .probe(let handle, let executor):
            guard let process = processes[executor.int] else { break }
            absorb(.probed(handle, executor, process.activity))
        case .kill(let executor, let cause): kill(executor, cause)
        case .reportReturned(let handle):
            link.giveBack(values[handle].id)
            release(handle)
        case .reportStarted(let handle): link.reportStarted(CollectionOfOne(values[handle].id))
        case .conclude(let handle, let status, let reason, let executor):
            conclude(handle, status, reason, executor)
            release(handle)
        case .forget(let handle): release(handle)
        case .leave: if case .draining(let deadline) = stage { stage = .handingOver(deadline: deadline) }
        }
    }

    @discardableResult func release(_ handle: AttemptHandle) -> AttemptPayload {
        let payload = values.release(handle, now: now)
        definitions.release(payload.function)
        return payload
    }

    // MARK: To executors

    private func send(_ handle: AttemptHandle, to executor: ExecutorIndex, _ devices: UInt64) {
        guard let process = processes[executor.int], !process.isClosed else { return }
        let payload = values[handle].payload
        if devices != 0 { sendDevices(devices, to: process) }
        definitions.needs(of: payload.function, at: executor, into: &needs)
        for need in needs {
            // Skip initializers in the other language, which this executor cannot run, and those of an
            // actor's callers, which must not change its process.
            if case .setup(let session, let number) = need,
                core.isActorCall(handle)
                    || !keptDefinitions.isWanted(
                        definitions.function(ofSetup: number, in: session), by: core.kind(of: executor))
            {
                continue
            }
            keptDefinitions.write(need, to: &process.output)
        }
        needs.removeAll(keepingCapacity: true)
        payload.write(to: &process.output)
    }

    /// Sent before each attempt with devices, because a task may have changed its environment.
    private func sendDevices(_ devices: UInt64, to process: ExecutorProcess) {
        let list = Devices.list(devices, of: configuration.devices)
        let body = process.output.tail.beginRecord(.devices)
        process.output.tail.uint32(UInt32(list.utf8.count))
        process.output.tail.uint32(0)
        process.output.tail.text(list)
        process.output.tail.endRecord(body)
    }

    /// Asks an executor to return or stop an attempt. If the outcome arrived after the core had decided to
    /// ask, in the same turn, there is nothing to do.
    private func ask(
        _ type: RecordType, _ handle: AttemptHandle, _ executor: ExecutorIndex, flags: UInt8 = 0
    ) {
        guard let process = processes[executor.int], !process.isClosed, let attempt = core.id(of: handle)
        else { return }
        let body = process.output.tail.beginRecord(type, flags: flags)
        process.output.tail.uint32(1)
        process.output.tail.uint32(0)
        process.output.tail.attempt(attempt)
        process.output.tail.endRecord(body)
    }

    func flushExecutors() {
        for case let process? in processes where !process.output.isEmpty { flush(process) }
    }

    func flush(_ process: ExecutorProcess) {
        guard !process.isClosed else {
            process.output.removeAll()
            return
        }
        do {
            let isComplete = try process.output.flush(into: process.socket)
            watch(process, writable: !isComplete)
        } catch {
            // The socket is closed. The end of the process will show why.
            process.output.removeAll()
        }
    }

    // MARK: To the scheduler

    private func conclude(
        _ handle: AttemptHandle, _ status: OutcomeStatus, _ reason: OutcomeReason, _ executor: ExecutorIndex?
    ) {
        let attempt = values[handle].id
        let process = executor.flatMap { processes[$0.int] }
        var parts: [(kind: OutcomePart, bytes: [UInt8])] = []
        if let process, reason != .unservable {
            selfWatch.output.finish(attempt, of: process, at: process.index.int, over: link)
            let tail = process.outputTail(bytesMax: Limits.outputBytesPerTaskMax / 2)
            if !tail.standardOutput.isEmpty { parts.append((.standardOutput, tail.standardOutput)) }
            if !tail.standardError.isEmpty { parts.append((.standardError, tail.standardError)) }
        }
        let detail = describe(status, reason, attempt, process)
        if reason == .initializerFailed, let executor {
            keptDefinitions.breakSession(
                attempt.task.session, core.kind(of: executor), because: detail)
        }
        finishedCounter.increment()
        link.conclude(attempt, status, reason, detail, parts: parts)
    }

    func describe(
        _ status: OutcomeStatus, _ reason: OutcomeReason, _ attempt: AttemptID, _ process: ExecutorProcess?
    ) -> String {
        let worker = configuration.name
        switch status {
        case .cancelled:
            return process == nil
                ? "Cancelled before it started on worker \(worker)."
                : "Cancelled; it did not stop by itself, so its executor on worker \(worker) was killed."
        case .timedOut:
            return
                "Its time was up; it did not stop by itself, so its executor on worker \(worker) was killed."
        case .lost where reason == .unservable:
            let why = process.map { startFailure(of: $0) } ?? "It has no executor of this kind."
            return "Worker \(worker) cannot run attempt \(attempt): \(why)"
        case .lost where reason == .workerLost:
            return
                "The executor of attempt \(attempt) on worker \(worker) was killed because of another task."
        case .lost where reason == .limitExceeded:
            return
                "Attempt \(attempt) waits for tasks that it submitted, and \(configuration.waitingMax) "
                + "attempts on worker \(worker) do so already or are actors, each in a process of its own. "
                + "It was stopped; "
                + "submit from fewer tasks at once, or start more workers or this one with a larger "
                + "--waiting-max."
        case .lost where reason == .initializerFailed:
            guard let process else { return "the initializer failed on worker \(worker)." }
            return
                "the initializer of the session ended its executor (process \(process.processID) on worker "
                + "\(worker)): \(howItEnded(process))"
        case .value, .exception, .lost, .refused:
            guard let process else { return "Lost on worker \(worker)." }
            return
                "The executor (process \(process.processID) on worker \(worker)) died while it ran attempt "
                + "\(attempt): \(howItEnded(process))"
        }
    }

    private func howItEnded(_ process: ExecutorProcess) -> String {
        let how = process.killed ?? process.status.map { "it \($0)" } ?? "it ended"
        let lines = process.lastOutput()
        return how + "." + (lines.isEmpty ? " It wrote no output." : " Its last output:\n\(lines)")
    }
}
