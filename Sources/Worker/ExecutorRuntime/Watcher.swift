internal import Glibc
internal import Posix
internal import Synchronization
internal import TaskModel
internal import Wire

/// The watcher's thread. It regularly checks whether the runner has been busy for long, and then serves the
/// socket until the runner has finished something short, or stays idle. So it sleeps through a series of long
/// tasks.
extension ExecutorChannel {
    func watch() {
        var quietLooks = 0
        while state.withLock({ !$0.isOver }), !watcherLostSocket.load(ordering: .relaxed) {
            if quietLooks < ExecutorLimits.quietLooksMax {
                let isDirect = hasDirectWork.load(ordering: .relaxed)
                wake.wait(atMost: isDirect ? ExecutorLimits.directLookInterval : ExecutorLimits.takeOverDelay)
            } else {
                // The runner sets `busySince` before it reads `watcherSleeps`; here the order is reversed.
                // So at least one of the two threads sees the change of the other.
                watcherSleeps.store(true, ordering: .sequentiallyConsistent)
                if busySince.load(ordering: .sequentiallyConsistent) == 0 {
                    state.withLock { $0.mapped.release() }
                    wake.wait(atMost: Interval(nanoseconds: .max))
                }
                watcherSleeps.store(false, ordering: .relaxed)
                quietLooks = 0
            }
            let since = busySince.load(ordering: .relaxed)
            if since == 0 {
                quietLooks += 1
            } else {
                quietLooks = 0
                if MonotonicClock.now - Instant(nanoseconds: since) >= ExecutorLimits.takeOverDelay {
                    takeOver()
                } else {
                    tendDirectCalls(onlyBehindQueue: true)
                }
            }
        }
    }

    private func takeOver() {
        tookOver.store(true, ordering: .relaxed)
        var hasNews = true
        while tookOver.load(ordering: .relaxed) {
            let pause = tendDirectCalls()
            // The outcomes of a batch stay together unless the worker asks, or has failed to.
            let isStuck = sendWhatFits(olderThan: hasNews ? .zero : Limits.gatheringMax)
            let isFull = state.withLock { $0.queue.count >= ExecutorLimits.queueMax }
            let found = socket.wait(
                readable: !isFull, writable: isStuck, wake: wake, atMost: pause)
            hasNews = isStuck || !found.isEmpty
            if found.contains(.hungUp) {
                abandoned()
            } else if found.contains(.readable) {
                readWhatIsThere()
            } else if busySince.load(ordering: .relaxed) == 0 {
                tookOver.store(false, ordering: .relaxed)
            } else {
                // The input is hidden if the runner is held up between two tasks.
                if readWhatIsThere() { hasNews = true }
                repeatStop()
            }
            for stream in captured { stream.trim() }
        }
        // The last turn may have produced data after the runner had flushed the output. The runner is
        // blocked now, so the watcher has to send that data.
        while sendWhatFits() {
            _ = socket.wait(
                readable: false, writable: true, wake: wake, atMost: ExecutorLimits.outputTrimInterval)
        }
    }

    /// Python overlooks a signal that arrives directly before a system call until that call returns.
    private func repeatStop() {
        state.withLock { state in
            if let running = state.running, let reason = running.stop {
                state.onStop?(running.attempt, reason)
            }
        }
    }

    /// Returns true if the socket is full.
    private func sendWhatFits(olderThan age: Interval = .zero) -> Bool {
        let now = MonotonicClock.now
        do {
            let flushed = try output.withLockIfAvailable { output throws(any Error) in
                age == .zero || output.age(now) >= age ? try output.flush(socket, waiting: false, now) : .all
            }
            if flushed == .endOfFile { abandoned() }
            return flushed == .partly
        } catch {
            if !leavesToRunner(error) { abandoned() }
            return false
        }
    }

    /// If a task has closed or replaced the socket, the watcher ends. The runner gets the same error and
    /// ends the process, but only when the outcome of that task is in the journal.
    private func leavesToRunner(_ error: any Error) -> Bool {
        guard let code = (error as? PosixError)?.code, code == EBADF || code == ENOTSOCK else { return false }
        watcherLostSocket.store(true, ordering: .relaxed)
        tookOver.store(false, ordering: .relaxed)
        return true
    }

    /// Returns false if there was nothing.
    @discardableResult private func readWhatIsThere() -> Bool {
        for turn in 0..<ExecutorLimits.readsPerTurnMax {
            do {
                let read = try state.withLock { state throws(any Error) -> Transferred in
                    guard state.input != nil, state.queue.count < ExecutorLimits.queueMax else {
                        return .wouldBlock
                    }
                    let read = try state.input!.read(socket, waiting: false)
                    try absorb(&state)
                    return read
                }
                switch read {
                case .bytes: continue
                case .wouldBlock: return turn > 0
                case .endOfFile: abandoned()
                }
            } catch {
                if !leavesToRunner(error) { broken(error) }
            }
            break
        }
        return true
    }
}

/// Handling of received records, for both threads.
extension ExecutorChannel {
    func absorb(_ state: inout State) throws {
        while let record = try state.input!.next() {
            if state.direct != nil { announceDirectCall(&state) }
            if let work = try record.work() {
                if case .forgetSession(let session) = work { state.direct?.listener.disconnect(session) }
                state.queue.append(work)
                continue
            }
            var reader = unsafe ByteReader(record.body.span.bytes)
            if record.type == .forgetSegment {
                try state.input!.forgetSegment(reader.uint64("segment"))
                continue
            }
            if record.type == .spareLimit {
                Self.limitSpareSegments(to: Int(clamping: try reader.uint64("bytes")))
                continue
            }
            if record.type == .directAttempt {
                answer(inquiry: try DirectAttempt(decoding: &reader), &state)
                continue
            }
            if record.type == .serviceMessage {
                let message = try DebugMessage(decoding: ServiceMessage(decoding: &reader).bytes)
                guard let reply = state.onDebugMessage?(message) else { continue }
                output.withLock { $0.record(.serviceMessage, reply.encoded.encode) }
                continue
            }
            let attempts = try reader.attempts()
            if record.type == .retract {
                retract(attempts, &state)
            } else {
                stop(attempts, record.flags & Record.stopIsTimeout != 0 ? .timedOut : .cancelled, &state)
            }
        }
        if state.hosting != nil { announceGuests(&state) }
    }

    static func limitSpareSegments(to bytes: Int) {
        SpareSegments.shared.limit(to: bytes, by: ObjectIdentifier(ExecutorChannel.self))
    }

    private func retract(_ attempts: [AttemptID], _ state: inout State) {
        let returned = attempts.filter { state.queue.remove($0) }
        if !returned.isEmpty { output.withLock { $0.attempts(.returned, returned) } }
    }

    private func stop(_ attempts: [AttemptID], _ reason: StopReason, _ state: inout State) {
        let now = MonotonicClock.now
        for attempt in attempts {
            if state.queue.remove(attempt) {
                let outcome = reason.outcome
                let head = OutcomeHead(
                    attempt: attempt, status: outcome.status, reason: outcome.reason, parts: 0,
                    worker: SessionID(worker.load(ordering: .relaxed)))
                output.withLock { $0.inlineOutcome(head, detail: "", parts: [], now) }
            } else if state.hosting?.stop(attempt, reason) == true {
                continue
            } else if var running = state.running, running.attempt == attempt, running.stop == nil {
                (running.stop, running.wasStopped) = (reason, true)
                state.running = running
                state.onStop?(attempt, reason)
            }
        }
    }

    /// The worker is gone, so this process has to end.
    func abandoned() {
        activity.socketIsLost()
        // Do this first. Otherwise the runner could see `isOver` and exit normally, as after a shutdown.
        whenAbandoned()
        state.withLock { $0.isOver = true }
        tookOver.store(false, ordering: .relaxed)
    }

    /// The input cannot be decoded, so everything after it is lost too. Reports this and ends the process as
    /// if the worker were gone.
    func broken(_ error: any Error) {
        fail("the executor cannot read what its worker sent: \(error)")
        abandoned()
    }
}
