package import Posix
internal import Synchronization
package import TaskModel
internal import Wire

/// The methods for the thread that runs tasks.
extension ExecutorChannel {
    /// Blocks until there is something to do. Must always be called from the same thread, the runner.
    package func next() -> Work {
        while true {
            if let work = nextWaiting() { return work }
            waitForWork()
        }
    }

    /// Returns work that has already arrived; nil if there is none. Then call `waitForWork`, which blocks.
    package func nextWaiting() -> Work? {
        exitIfDetached()
        let now = MonotonicClock.now
        let since = busySince.load(ordering: .relaxed)
        if since != 0 {
            let ran = now - Instant(nanoseconds: since)
            if ran >= ExecutorLimits.programStartMin {
                olderProcess.store(StartedPrograms.newest(), ordering: .relaxed)
            }
            // After long work, the next is likely to be long too, so the watcher stays.
            if ran < ExecutorLimits.takeOverDelay { callWatcherBack() }
        }
        let work = state.withLock { state -> Work? in
            while let work = state.queue.popFirst() {
                state.mapped.prepare(work)
                guard case .attempt(let waiting) = work else { return work }
                guard state.admits(waiting), let attempt = waiting.complete(with: state.recent) else {
                    output.withLock { $0.attempts(.returned, [waiting.attempt]) }
                    continue
                }
                precondition(state.running == nil, "the last attempt was not finished")
                state.running = Running(
                    attempt: attempt.attempt, started: now, concurrency: attempt.assignment.concurrency,
                    isActor: attempt.assignment.mode == .actorHost)
                state.cpu.begin(now: now)
                activity.beginOutput(of: attempt.attempt)
                return .attempt(attempt)
            }
            if state.hosting?.isEnding == true { return endHosting(&state, now) }
            return state.isOver ? .shutdown(isReplaced: false) : nil
        }
        reportActivity(work)
        if let work {
            // To the watcher, a batch is one long task. So it listens, but leaves the outcomes pending.
            if work.isBatched, since != 0 { hideInput(false) } else { becomeBusy(now) }
        }
        // The runner exits now, so nobody would send the pending data later.
        if case .shutdown? = work { flush() }
        return work
    }

    /// Sends pending data, then blocks until the worker has sent something. The caller must not hold a lock
    /// that other threads need, such as the GIL.
    package func waitForWork() {
        exitIfDetached()
        flush()
        var input = state.withLock { state -> RecordInput? in
            // The watcher may have received something since the last check.
            guard state.queue.isEmpty, !state.isOver, state.hosting?.isEnding != true else { return nil }
            if state.direct != nil { confirmRevocation(&state) }
            busySince.store(0, ordering: .sequentiallyConsistent)
            return state.input.take()
        }
        guard input != nil else { return }
        input!.trimHeap()
        do {
            let direct = directDescriptor.load(ordering: .relaxed)
            if tookOver.load(ordering: .relaxed) { hideInput(true) }
            if direct < 0 { socket.awaitInput() }
            let ready = direct < 0 ? DirectListener.workerToken : Poller.awaitOne(of: direct)
            let hasCall = ready != DirectListener.workerToken
            hasDirectWork.store(hasCall, ordering: .relaxed)
            var isOver = false
            if !hasCall || ready == nil, case .endOfFile = try input!.read(socket, waiting: direct < 0) {
                isOver = true
            }
            try state.withLock { state throws(any Error) in
                state.input = input.take()
                try absorb(&state)
                if hasCall { serveDirectCalls(&state, isRunner: true, ready: ready) }
            }
            // A watcher that stays would not wake in time to announce the call.
            if hasCall { callWatcherBack() }
            if isOver { abandoned() }
        } catch {
            broken(error)
        }
    }

    private func reportActivity(_ work: Work?) {
        switch work {
        case .attempt, .hostEnds: activity.become(.attempt)
        case .setup(let setup): activity.become(.initializer, of: setup.session)
        case .function, .forgetSession, .forgetFunction, .devices, .shutdown, nil: activity.become(.nothing)
        }
    }

    private func becomeBusy(_ now: Instant) {
        if busySince.load(ordering: .relaxed) != 0 {
            busySince.store(now.nanoseconds, ordering: .relaxed)
        } else {
            busySince.store(now.nanoseconds, ordering: .sequentiallyConsistent)
            if watcherSleeps.load(ordering: .sequentiallyConsistent) { wake.signal() }
        }
        hideInput(false)
        // A watcher that stays would sleep while data is pending.
        if tookOver.load(ordering: .relaxed), output.withLockIfAvailable({ $0.isEmpty }) != true {
            callWatcherBack()
        }
    }

    /// Between two tasks, the runner reads for itself, and that must not wake the watcher.
    private func hideInput(_ isHidden: Bool) {
        guard inputIsHidden.load(ordering: .relaxed) != isHidden else { return }
        inputIsHidden.store(isHidden, ordering: .relaxed)
        // It fails only if a task has closed the descriptors, which must not cost that task its outcome.
        // The next write shows whether the socket is among them.
        try? socket.showInput(!isHidden, and: directDescriptor.load(ordering: .relaxed))
    }

    private func callWatcherBack() {
        if tookOver.load(ordering: .relaxed) {
            tookOver.store(false, ordering: .relaxed)
            wake.signal()
        }
    }
}

/// Finishing attempts.
extension ExecutorChannel {
    /// Finishes the attempt that `next` returned, and adds what was written to descriptors 1 and 2. The
    /// runner must call it before the next `next`. It may block while the worker does not read.
    package func finish(_ outcome: TaskOutcome) {
        if outcome.parts.contains(where: { $0.bytes.count >= Limits.inlineBytesMax }) {
            finishLarge(outcome)
            return
        }
        if append(outcome) { flush() }
    }

    /// Finishes the attempt with a value that is in a segment.
    package func finish(_ codec: Codec, value segment: Segment, detail: String = "") {
        let part = unsafe BorrowedPart(
            .value, codec, UnsafeRawBufferPointer(segment.mapping.memory), buffers: [])
        unsafe finish(.value, .none, detail: detail, parts: [part], sealed: segment)
        withExtendedLifetime(segment) {}
    }

    /// Finishes the attempt without blocking. Returns true if `flush` is due, which may block.
    package func append(_ outcome: TaskOutcome) -> Bool {
        let now = MonotonicClock.now
        let output = capturedOutput(outcome.status)
        activity.become(.nothing)
        var (head, inBatch) = endRunning(outcome.status, outcome.reason, now)
        if outcome.status == .value, let value = outcome.parts.first, value.kind == .value {
            keep(unsafe value.bytes.span.bytes, value.codec, of: head.attempt)
        }
        head.parts = outcome.parts.count + output.count
        head.detailCount = outcome.detail.utf8.count
        let parts = outcome.parts + output
        if unsafe answerDirectly(head, detail: outcome.detail, borrowed: [], owned: parts) { return false }
        return self.output.withLock {
            $0.inlineOutcome(head, detail: outcome.detail, parts: parts, now)
            return $0.isDue(after: head, inBatch: inBatch, now)
        }
    }

    /// Finishes the attempt with a small value whose bytes are borrowed. Returns true if `flush` is due.
    package func appendValue(_ codec: Codec, _ bytes: RawSpan) -> Bool {
        let now = MonotonicClock.now
        let captured = capturedOutput(.value)
        if !captured.isEmpty {
            let copy = bytes.copied(0..<bytes.byteCount)
            return append(TaskOutcome(.value, parts: [TaskOutcome.Part(.value, codec, copy)] + captured))
        }
        activity.become(.nothing)
        var (head, inBatch) = endRunning(.value, .none, now)
        keep(bytes, codec, of: head.attempt)
        head.parts = 1
        let isAnswered = answerDirectly(head) { writer, _ in
            writer.outcomePartHead(.value, cpu: head.cpu)
            writer.payloadHeader(codec, .inline, count: bytes.byteCount)
            writer.raw(bytes)
            return true
        }
        if isAnswered { return false }
        let isLast = state.withLock { $0.queue.isEmpty }
        return output.withLock {
            $0.inlineValue(head, codec, bytes, now)
            // The worker may be waiting for this outcome, so it is sent before the runner does anything
            // else. If it cannot be sent completely, or the socket has ended, the next `flush` handles that.
            if isLast, case .all? = try? $0.flush(socket, waiting: false, now) { return false }
            return $0.isDue(after: head, inBatch: inBatch, now)
        }
    }

    /// Finishes the attempt with parts of any size. Large ones are sent before the method returns, without
    /// being copied.
    @unsafe package func finish(
        _ status: OutcomeStatus, _ reason: OutcomeReason, detail: String, parts: [BorrowedPart],
        sealed: Segment? = nil, guest: GuestTicket? = nil
    ) {
        let total = unsafe parts.reduce(0) { sum, part in
            unsafe sum + part.main.count + part.buffers.reduce(0) { $0 + $1.count }
        }
        guard total <= Limits.payloadBytesMax + Limits.outcomeTextBytesMax else {
            let outcome = Self.tooLarge(total, limit: Limits.payloadBytesMax)
            if let guest { finish(guest: guest, outcome) } else { finish(outcome) }
            return
        }
        let now = MonotonicClock.now
        let captured =
            guest == nil ? capturedOutput(status) : cutting.withLock { _ in capturedOutput(status) }
        var (head, inBatch) =
            guest.map { (endGuest($0, status, reason, now), false) } ?? endRunning(status, reason, now)
        if status == .value, let value = unsafe parts.first, unsafe value.kind == .value,
            unsafe value.buffers.isEmpty
        {
            keep(unsafe value.main.bytes, unsafe value.codec, of: head.attempt)
        }
        head.parts = unsafe parts.count + captured.count
        head.detailCount = detail.utf8.count
        if unsafe answerDirectly(head, detail: detail, borrowed: parts, owned: captured) { return }
        // No runner comes by to send what a concurrent guest leaves pending.
        let isLast = guest != nil || state.withLock { $0.queue.isEmpty }
        var isDue = isLast
        let flushed = output.withLock { output -> OutcomeOutput.Flushed in
            unsafe Self.withBorrowed(captured, after: parts) { all in
                let attachments = unsafe output.outcome(head, detail: detail, parts: all, now)
                isDue = isDue || output.isDue(after: head, inBatch: inBatch, now)
                let flushed = unsafe try? output.flush(socket, attachments: attachments, sealed: sealed, now)
                return flushed ?? .endOfFile
            }
        }
        // Only now, because a large value can take long, and an executor that does nothing is killed.
        if guest == nil { activity.become(.nothing) } else { noteGuestReported() }
        if case .endOfFile = flushed { abandoned() }
        if isDue { flush() }
    }

    /// Sends pending data. Blocks while the worker does not read.
    package func flush() {
        let now = MonotonicClock.now
        let flushed = output.withLock { output in
            (try? output.flush(socket, waiting: true, now)) ?? .endOfFile
        }
        if case .endOfFile = flushed { abandoned() }
    }

    private func finishLarge(_ outcome: TaskOutcome) {
        unsafe Self.withBorrowed(outcome.parts, after: []) { parts in
            unsafe finish(outcome.status, outcome.reason, detail: outcome.detail, parts: parts)
        }
    }

    private static func tooLarge(_ count: Int, limit: Int) -> TaskOutcome {
        TaskOutcome(
            .exception, .limitExceeded,
            detail: "the result has \(count) bytes, more than payload_bytes_max "
                + "(\(limit) bytes): return less, or write it to a file and return its path")
    }

    static func withBorrowed<Result>(
        _ parts: [TaskOutcome.Part], after borrowed: [BorrowedPart], _ body: ([BorrowedPart]) -> Result
    ) -> Result {
        guard let first = parts.first else { return unsafe body(borrowed) }
        return unsafe first.bytes.withUnsafeBytes { bytes in
            let part = unsafe BorrowedPart(first.kind, first.codec, bytes, buffers: [])
            return unsafe withBorrowed(Array(parts.dropFirst()), after: borrowed + [part], body)
        }
    }

    private func capturedOutput(_ status: OutcomeStatus) -> [TaskOutcome.Part] {
        // A forked child shares the files, so it must not remove anything from them.
        exitIfDetached()
        activity.endOutput()
        if captured.isEmpty { return [] }
        flushStandardStreams()
        return captured.compactMap { stream in
            defer { stream.noteStart(in: activity) }
            return stream.cut(afterFailure: status != .value)
        }
    }

    /// Keeps the value for an attempt that may follow and need it.
    private func keep(_ value: RawSpan, _ codec: Codec, of attempt: AttemptID) {
        state.withLock { $0.recent.keep(value, codec, of: attempt) }
    }

    private func endRunning(
        _ status: OutcomeStatus, _ reason: OutcomeReason, _ now: Instant
    ) -> (head: OutcomeHead, inBatch: Bool) {
        let (running, cpu, inBatch) = state.withLock { state -> (Running, Interval, Bool) in
            guard let running = state.running.take() else { preconditionFailure("no attempt is running") }
            // Only a fault ends a host before its guests. The worker then ends this process.
            if state.hosting?.host.attempt == running.attempt {
                state.hosting = nil
                endDirectCalls(&state)
            }
            return (running, state.cpu.end(ran: now - running.started, now: now), state.queue.continuesBatch)
        }
        // Already now, because the worker may answer the outcome before the runner gets its core back.
        if !inBatch, tookOver.load(ordering: .relaxed) { hideInput(true) }
        if running.wasStopped {
            StartedPrograms.end(since: running.started, after: olderProcess.load(ordering: .relaxed))
        } else {
            NodeEnd.awaitSignal(ran: now - running.started, hasFailed: status != .value)
        }
        var head = OutcomeHead(
            attempt: running.attempt, status: status, reason: reason, parts: 0,
            worker: SessionID(worker.load(ordering: .relaxed)))
        head.ranMicroseconds = (now - running.started).wireMicroseconds
        head.cpu = cpu
        return (head, inBatch)
    }
}
