// The executor's part of direct calls; see docs/internals/direct-calls.md.
//
// At most one call is unannounced, and nothing of the worker is handled before it is announced. So the worker
// can put it in the right place among its guests. Whether a call is answered or announced is decided under
// the lock of the state.

internal import Posix
internal import Synchronization
internal import TaskModel
internal import Wire

/// Unchecked because it is only used under the lock of the channel's state.
final class DirectCalls: @unchecked Sendable {
    let listener: DirectListener
    fileprivate var unannounced: (call: DirectAttempt, caller: DirectListener.Connection)?
    /// The concurrent guests that have ended, and whose outcomes are not written yet.
    var ending = 0
    fileprivate var writer = ByteWriter()

    fileprivate init(_ listener: DirectListener) { self.listener = listener }

    var announceAt: Instant? { unannounced.map { $0.call.started + $0.caller.limits.time } }
}

extension ExecutorChannel {
    /// Without descriptors for it, the actor gets all its calls through the scheduler.
    func listenForDirectCalls(to host: AttemptID, _ state: inout State) {
        guard let listener = try? DirectListener(host: host, worker: socket.rawValue),
            (try? socket.addInput(listener.descriptor)) != nil
        else { return }
        state.direct = DirectCalls(listener)
        directDescriptor.store(listener.descriptor, ordering: .relaxed)
        output.withLock { $0.report(listener.address.field(of: host)) }
    }

    func endDirectCalls(_ state: inout State) {
        announceDirectCall(&state)
        guard let direct = state.direct, !direct.listener.isBroken else { return }
        direct.listener.closeCallers()
        directDescriptor.store(-1, ordering: .relaxed)
        socket.removeInput(direct.listener.descriptor)
        state.direct = nil
    }

    /// Takes a call if it can start at once, and returns those that cannot.
    /// - Parameter isRunner: whether the runner calls this between two guests. It leaves further calls
    ///   unread, because it is likely to be back in a moment.
    func serveDirectCalls(_ state: inout State, isRunner: Bool, ready: UInt64? = nil) {
        guard let direct = state.direct else { return }
        let listener = direct.listener
        listener.poll(ready) { message, caller in
            guard case .call(let attempt) = message else {
                if direct.unannounced?.caller === caller { announceDirectCall(&state) }
                return true
            }
            guard direct.unannounced == nil, direct.ending == 0, state.queue.isEmpty, state.admits(attempt),
                isRunner || state.hosting?.hasConcurrentRoom == true, listener.checkPermit()
            else {
                listener.answer(attempt.assignment, mayHaveBegun: false, to: caller)
                return true
            }
            let call = DirectAttempt(attempt.assignment, started: MonotonicClock.now)
            direct.unannounced = (call, caller)
            direct.writer.removeAll()
            let body = direct.writer.beginRecord(.directAttempt)
            call.encode(into: &direct.writer)
            direct.writer.endRecord(body)
            activity.noteDirectCall(direct.writer.bytes)
            state.queue.append(.attempt(attempt))
            announceGuests(&state)
            return !isRunner
        }
        if listener.isBroken {
            announceDirectCall(&state)
            directDescriptor.store(-1, ordering: .relaxed)
        }
        if listener.isRevoked {
            announceDirectCall(&state)
            listener.closeCallers()
            confirmRevocation(&state)
        }
    }

    /// Closes a revoked permit once no call runs.
    func confirmRevocation(_ state: inout State) {
        guard let direct = state.direct, direct.listener.isRevoked, state.queue.isEmpty, direct.ending == 0,
            state.hosting?.isSerial == true ? state.running == nil : state.hosting?.hasGuests != true
        else { return }
        endDirectCalls(&state)
    }

    /// The outcome of a concurrent guest is written for the worker.
    func noteGuestReported() {
        guard directDescriptor.load(ordering: .relaxed) >= 0 else { return }
        state.withLock { state in
            if let direct = state.direct { direct.ending -= 1 }
            confirmRevocation(&state)
        }
    }

    /// Makes the unannounced call, if there is one, an ordinary guest.
    func announceDirectCall(_ state: inout State) {
        guard let direct = state.direct, let (call, caller) = direct.unannounced.take() else { return }
        output.withLock { output in
            output.directAttempt(call)
            // If it cannot be sent now, or the socket has ended, the next `flush` handles that.
            _ = try? output.flush(socket, waiting: false, MonotonicClock.now)
        }
        activity.noteDirectCall(nil)
        direct.listener.answer(call.assignment, mayHaveBegun: true, to: caller)
    }

    /// The caller has no answer, and the worker asks whether the call has begun.
    func answer(inquiry: DirectAttempt, _ state: inout State) {
        let task = inquiry.assignment.attempt.task
        state.direct?.listener.disconnect(task.session, unlessItHasSent: task.sequence)
        output.withLock { $0.directAttempt(inquiry, flags: DirectAttempt.answersInquiry) }
    }

    /// The watcher's part. Returns how long it may sleep.
    @discardableResult func tendDirectCalls(onlyBehindQueue: Bool = false) -> Interval {
        guard directDescriptor.load(ordering: .relaxed) >= 0 else { return ExecutorLimits.outputTrimInterval }
        return state.withLock { state in
            if state.input != nil, !onlyBehindQueue || state.queue.count > 1 {
                serveDirectCalls(&state, isRunner: false)
            }
            let now = MonotonicClock.now
            if let due = state.direct?.announceAt, due > now { return due - now }
            announceDirectCall(&state)
            return ExecutorLimits.outputTrimInterval
        }
    }

    /// Sends the outcome of a direct call to its caller. Returns false if it has to go to the worker.
    /// - Parameter writeBody: writes what follows the head, and returns false if that is too large.
    @inline(__always) func answerDirectly(
        _ head: OutcomeHead, _ writeBody: (inout ByteWriter, DirectLimits) -> Bool
    ) -> Bool {
        guard activity.isHosting.load(ordering: .relaxed) else { return false }
        return state.withLock { state in
            guard let direct = state.direct, let (call, caller) = direct.unannounced,
                call.assignment.attempt == head.attempt
            else { return false }
            var head = head
            head.worker = direct.listener.worker
            direct.writer.removeAll()
            let body = direct.writer.beginRecord(.workerFinished)
            direct.writer.outcomeHead(head)
            let isPlain = head.status == .value && writeBody(&direct.writer, caller.limits)
            direct.writer.endRecord(body)
            guard isPlain, direct.writer.count <= caller.limits.messageBytes,
                caller.socket.send(direct.writer.bytes)
            else {
                announceDirectCall(&state)
                return false
            }
            direct.unannounced = nil
            activity.noteDirectCall(nil)
            // The caller's next call may be read as soon as the lock is free.
            if state.hosting?.isSerial == false { direct.ending -= 1 }
            return true
        }
    }

    @unsafe func answerDirectly(
        _ head: OutcomeHead, detail: String, borrowed: [BorrowedPart], owned: [TaskOutcome.Part]
    ) -> Bool {
        answerDirectly(head) { writer, limits in
            writer.text(detail)
            for index in unsafe borrowed.indices {
                let part = unsafe borrowed[index]
                guard unsafe part.buffers.isEmpty, unsafe part.main.count < limits.payloadBytes else {
                    return false
                }
                unsafe writer.outcomePartHead(part.kind, cpu: head.cpu)
                unsafe writer.payloadHeader(part.codec, .inline, count: part.main.count)
                unsafe writer.raw(part.main.bytes)
            }
            for part in owned {
                guard part.bytes.count < limits.payloadBytes else { return false }
                writer.outcomePartHead(part.kind, cpu: head.cpu)
                writer.inlinePayload(part.codec, part.bytes)
            }
            return true
        }
    }
}
