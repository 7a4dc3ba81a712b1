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
            simulation?.notes(.performs(actions[next]))
            run(actions[next])
            next += 1
        }
        actions.removeAll(keepingCapacity: true)
    }

    private func run(_ action: Action) {
        switch action {
        case .start(let executor): start(executor)
        case .send(let handle, let seat, let devices): send(handle, to: seat.executor, devices)
        case .retire(let executor):
            executors.retire(executor, isOutdated: core.isOutdated(executor), now: now)
        case .retract(let handle, let executor): ask(.retract, handle, executor)
        case .stop(let handle, let executor, let timedOut):
            ask(.stop, handle, executor, flags: timedOut ? 1 : 0)
            if core.belongsToActor(handle), !core.isActorCall(handle), !core.hasIdleHost(executor) {
                executors[executor]?.isHurried = true
            }
            if core.kind(of: executor) == .python, let id = core.id(of: handle) {
                selfWatch.stacks.noteStop(of: id, isUrgent: core.isAnsweredEarly(handle), now: now)
            }
        case .probe(let handle, let executor):
            guard let process = executors[executor] else { break }
            absorb(.probed(handle, executor, process.activity))
        case .kill(let executor, let cause):
            // Such a process has asked to be replaced, and ends by itself.
            if cause == .hung, executors[executor]?.isEnding == true { break }
            executors[executor]?.kill(because: configuration.whyKilled(cause))
        case .reportReturned(let handle):
            link.giveBack(values[handle].id)
            release(handle)
        case .reportStarted(let handle):
            // A direct call may have ended in the turn of its announcement.
            guard let id = core.id(of: handle) else { break }
            link.reportStarted(
                CollectionOfOne(id), flags: executors.loading.noteReport(of: id) ? Record.isLoading : 0)
        case .conclude(let handle, let status, let reason, let executor):
            conclude(handle, status, reason, executor)
            release(handle)
        case .answerEarly(let handle, let timedOut, let executor):
            conclude(
                handle, timedOut ? .timedOut : .cancelled, timedOut ? .executionTimeout : .clientRequest,
                executor, detail: configuration.describeEarlyAnswer(timedOut: timedOut))
        case .forget(let handle): release(handle)
        case .leave: if case .draining(let deadline) = stage { stage = .handingOver(deadline: deadline) }
        }
    }

    @discardableResult func release(_ handle: AttemptHandle) -> AttemptPayload {
        simulation?.notes(.releases(handle, values[handle].payload))
        executors.loading.forget(values[handle].id)
        let payload = values.release(handle, now: now)
        definitions.release(payload.function)
        return payload
    }

    // MARK: To executors

    private func start(_ executor: ExecutorIndex) {
        let environment = core.environment(of: executor)
        definitions.started(executor)
        do {
            try executors.start(
                executor, core.kind(of: executor), in: environment, worker: link.session, poller, now: now
            ) { commandLine($0, in: environment) }
        } catch {
            logger.error("an executor cannot be started", metadata: ["why": "\(error)"])
            let why = "no executor can be started: \(error)"
            executors.noteStartError(why, of: executor)
            executorFailedToStart(in: environment, why)
            absorb(.executorDied(executor))
            if case .warming = stage, core.failures(of: executor) >= Limits.executorStartFailuresMax {
                failure = WorkerError("No executor can be started: \(error)")
            }
        }
    }

    private func send(_ handle: AttemptHandle, to executor: ExecutorIndex, _ devices: UInt64) {
        guard let process = executors[executor], !process.isClosed else { return }
        let payload = values[handle].payload
        if devices != 0 {
            // Before each attempt, because a task may have changed its environment.
            let list = Devices.list(devices, of: configuration.devices)
            process.write(.devices) { body in
                body.uint32(UInt32(list.utf8.count))
                body.uint32(0)
                body.text(list)
            }
        }
        definitions.writeNeeds(
            of: payload.function, to: process, isActorCall: core.isActorCall(handle),
            folder: environments.folder(of: process.environment))
        executors.loading.send(values[handle].id, of: definitions.name(of: payload.function), to: process)
        payload.write(to: &process.output, isBatched: core.isBatched(handle))
    }

    /// Asks an executor to return or stop an attempt. If the outcome arrived after the core had decided to
    /// ask, in the same turn, there is nothing to do.
    private func ask(
        _ type: RecordType, _ handle: AttemptHandle, _ executor: ExecutorIndex, flags: UInt8 = 0
    ) {
        guard let attempt = core.id(of: handle) else { return }
        executors[executor]?.write(type, flags: flags) { body in
            body.uint32(1)
            body.uint32(0)
            body.attempt(attempt)
        }
    }

    // MARK: To the scheduler

    private func conclude(
        _ handle: AttemptHandle, _ status: OutcomeStatus, _ reason: OutcomeReason, _ executor: ExecutorIndex?,
        detail: String? = nil
    ) {
        let attempt = values[handle].id
        let process = executor.flatMap { executors[$0] }
        var parts: [(kind: OutcomePart, bytes: [UInt8])] = []
        if let process, reason != .unservable {
            selfWatch.output.finish(attempt, of: process, at: process.index.int, over: link)
            let tail = process.outputTail(bytesMax: Limits.failureOutputBytesMax)
            if !tail.standardOutput.isEmpty { parts.append((.standardOutput, tail.standardOutput)) }
            if !tail.standardError.isEmpty { parts.append((.standardError, tail.standardError)) }
            if let stack = selfWatch.stacks.stackAtStop(of: attempt) ?? process.stackAtCrash {
                parts.append((.traceback, Array(stack.utf8)))
            }
        }
        if reason == .executorCrashed {
            let code: OutcomeCode =
                process?.isKilledFromOutside == true ? .executorKilledFromOutside : .executorDied
            parts.append(code.part)
        }
        let startError = executor.flatMap { executors.startErrors[$0] }
        let detail =
            detail ?? configuration.describe(status, reason, attempt, process, startError: startError)
        if reason == .initializerFailed, let executor {
            definitions.breakSession(attempt.task.session, core.kind(of: executor), because: detail, now: now)
        }
        selfWatch.outcomes.increment()
        link.conclude(attempt, status, reason, detail, parts: parts)
    }
}
