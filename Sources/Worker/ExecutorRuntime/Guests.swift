// A host keeps its executor for *guests*; see docs/internals/shared-executors.md.
//
// Guests that run one at a time take the place of the running attempt, so they are ordinary work for the
// runner. Concurrent guests are known by tickets, and the watcher serves the socket for as long as they run.

package import Posix
internal import Synchronization
package import TaskModel
internal import Wire

/// Names a concurrent guest until it is finished. Never 0.
package typealias GuestTicket = UInt64

/// What a host of concurrent guests has to do next.
package enum GuestWork: Sendable {
    case start(GuestTicket, ReceivedAttempt)
    /// The guest may have been finished meanwhile by another thread.
    case stop(GuestTicket, StopReason)
    case other(Work)
}

struct Hosting {
    let host: ExecutorChannel.Running
    let isSerial: Bool
    /// Whether the worker has asked the host to stop.
    var isEnding: Bool
    fileprivate var guests: [GuestTicket: ExecutorChannel.Running] = [:]
    fileprivate var tickets: [AttemptID: GuestTicket] = [:]
    fileprivate var stops: [(ticket: GuestTicket, reason: StopReason)] = []
    fileprivate var isAnnounced = false
    /// The serial guest that wants to know when other work arrives.
    fileprivate var listener: AttemptID?

    var hasGuests: Bool { !guests.isEmpty }
    var hasConcurrentRoom: Bool { !isSerial && guests.count < host.concurrency }

    fileprivate mutating func markAnnounced(_ value: Bool) { isAnnounced = value }
    fileprivate mutating func listen(as guest: AttemptID?) { (listener, isAnnounced) = (guest, false) }

    /// Returns false if the attempt is neither the host nor a concurrent guest.
    mutating func stop(_ attempt: AttemptID, _ reason: StopReason) -> Bool {
        if attempt == host.attempt {
            isEnding = true
        } else if let ticket = tickets[attempt] {
            stops.append((ticket, reason))
        } else {
            return false
        }
        return true
    }
}

extension ExecutorChannel.State {
    /// False for a guest that has crossed the end of its host.
    func admits(_ attempt: ReceivedAttempt) -> Bool {
        guard let host = attempt.assignment.host else { return true }
        return hosting?.host.attempt == host && hosting?.isEnding == false
    }
}

extension ExecutorChannel {
    /// The tickets of a process are all different, so that a late thread of an earlier host meets no guest.
    private static let lastTicket = Atomic<GuestTicket>(0)

    /// How many guests the running host may have at once.
    package var concurrency: Int {
        state.withLock { Int($0.hosting?.host.concurrency ?? $0.running?.concurrency ?? 1) }
    }

    package var guestDescriptor: Int32 { guestWake.rawValue }

    /// Tells the worker that the running attempt, a host, is ready for guests.
    /// - Parameter serially: whether they come through `next`, one at a time, instead of `nextGuest`.
    package func beginHosting(serially: Bool) {
        exitIfDetached()
        let host = state.withLock { state -> AttemptID in
            guard var running = state.running, state.hosting == nil else {
                preconditionFailure("only a running host begins to host, and once")
            }
            let isEnding = running.stop.take() != nil
            state.hosting = Hosting(host: running, isSerial: serially, isEnding: isEnding)
            state.running = serially ? nil : running
            if running.isActor { listenForDirectCalls(to: running.attempt, &state) }
            announceGuests(&state)
            return running.attempt
        }
        activity.endOutput()
        activity.isHosting.store(true, ordering: .relaxed)
        output.withLock { $0.attempts(.workerStarted, [host]) }
        flush()
        if serially { return }
        // As if the runner had been busy for long, so that the watcher takes over at once.
        busySince.store(1, ordering: .sequentiallyConsistent)
        wake.signal()
    }

    /// Returns a descriptor that is readable once other work waits for the running guest, a serial one.
    package func watchForWork() -> Int32 {
        state.withLock { state in
            guestWake.drain()
            let running = state.running?.attempt
            state.hosting?.listen(as: running)
            announceGuests(&state)
        }
        busySince.store(1, ordering: .sequentiallyConsistent)
        wake.signal()
        return guestDescriptor
    }

    /// Changes how much of the output of each task is kept.
    package func keepOutput(bytes: Int) {
        for stream in captured { stream.keptMax.store(bytes, ordering: .relaxed) }
    }

    /// Never blocks. After nil, wait until `guestDescriptor` is readable.
    package func nextGuest() -> GuestWork? {
        exitIfDetached()
        let now = MonotonicClock.now
        var returned: [AttemptID] = []
        let work = state.withLock { state -> GuestWork? in
            let wasFull = state.queue.count >= ExecutorLimits.queueMax
            defer { if wasFull { wake.signal() } }
            if let work = takeGuestWork(&state, returning: &returned, now) { return work }
            if state.hosting?.isAnnounced == true {
                guestWake.drain()
                state.hosting?.markAnnounced(false)
            }
            return nil
        }
        if !returned.isEmpty {
            output.withLock { $0.attempts(.returned, returned) }
            wake.signal()
        }
        return work
    }

    /// Blocks until `nextGuest` may have news.
    package func waitForGuests() { guestWake.wait() }

    /// Nil if the guest is finished.
    package func attempt(ofGuest ticket: GuestTicket) -> AttemptID? {
        state.withLock { $0.hosting?.guests[ticket]?.attempt }
    }

    /// Can be called from any thread, once for each guest. It may block while the worker does not read.
    package func finish(guest: GuestTicket, _ outcome: TaskOutcome) {
        unsafe Self.withBorrowed(outcome.parts, after: []) { parts in
            unsafe finish(outcome.status, outcome.reason, detail: outcome.detail, parts: parts, guest: guest)
        }
    }

    /// The same for a value that is in a segment.
    package func finish(guest: GuestTicket, _ codec: Codec, value segment: Segment, detail: String = "") {
        let part = unsafe BorrowedPart(
            .value, codec, UnsafeRawBufferPointer(segment.mapping.memory), buffers: [])
        unsafe finish(.value, .none, detail: detail, parts: [part], sealed: segment, guest: guest)
        withExtendedLifetime(segment) {}
    }

    private func takeGuestWork(_ state: inout State, returning: inout [AttemptID], _ now: Instant)
        -> GuestWork?
    {
        guard let host = state.hosting?.host, let isEnding = state.hosting?.isEnding else { return nil }
        if let (ticket, reason) = state.hosting?.stops.popLast() { return .stop(ticket, reason) }
        let running = state.hosting?.guests.count ?? 0
        while isEnding || running < host.concurrency || !state.queue.beginsWithAttempt,
            let work = state.queue.popFirst()
        {
            state.mapped.prepare(work)
            guard case .attempt(let attempt) = work else { return .other(work) }
            guard attempt.assignment.host != nil, state.admits(attempt) else {
                returning.append(attempt.attempt)
                continue
            }
            let ticket = Self.lastTicket.add(1, ordering: .relaxed).newValue
            state.hosting?.guests[ticket] = Running(attempt: attempt.attempt, started: now)
            state.hosting?.tickets[attempt.attempt] = ticket
            return .start(ticket, attempt)
        }
        return isEnding && running == 0 ? .other(endHosting(&state, now)) : nil
    }

    func endHosting(_ state: inout State, _ now: Instant) -> Work {
        guard let hosting = state.hosting.take() else { preconditionFailure("no host is running") }
        endDirectCalls(&state)
        if hosting.isSerial { state.cpu.begin(now: now) }
        if hosting.isAnnounced { guestWake.drain() }
        state.running = hosting.host
        activity.isHosting.store(false, ordering: .relaxed)
        return .hostEnds
    }

    /// Wakes whoever waits for `nextGuest`, if there is something to do.
    func announceGuests(_ state: inout State) {
        let isWatched = state.running != nil && state.hosting?.listener == state.running?.attempt
        guard state.hosting?.isSerial == false || isWatched, state.hosting?.isAnnounced == false,
            !state.queue.isEmpty || state.hosting?.isEnding == true || state.hosting?.stops.isEmpty == false
        else { return }
        state.hosting?.markAnnounced(true)
        guestWake.signal()
    }

    func endGuest(_ ticket: GuestTicket, _ status: OutcomeStatus, _ reason: OutcomeReason, _ now: Instant)
        -> OutcomeHead
    {
        let guest = state.withLock { state -> Running in
            guard let guest = state.hosting?.guests.removeValue(forKey: ticket) else {
                preconditionFailure("the guest was finished before")
            }
            state.hosting?.tickets[guest.attempt] = nil
            if let direct = state.direct { direct.ending += 1 }
            announceGuests(&state)
            return guest
        }
        var head = OutcomeHead(
            attempt: guest.attempt, status: status, reason: reason, parts: 0,
            worker: SessionID(worker.load(ordering: .relaxed)))
        head.ranMicroseconds = (now - guest.started).wireMicroseconds
        return head
    }
}
