// The work of the store's thread. A standby reads, and asks for the lease when it has read everything and the
// lease is free. A leader writes rounds on the same connection, and renews its lease on a second one, where
// no data is in the way (see Engine+Leading.swift).
//
//     follow ──▶ acquire ──▶ write, renew ──▶ resign ──▶ follow, from the beginning
//
// Each change of the role cancels the timers and abandons the requests of the old role.

internal import Logging
internal import NIOCore
internal import NIOSSL
internal import Posix
internal import StateStore
internal import TaskModel

final class Engine {
    /// The two connections, each with its own timer and its own trouble.
    enum Line: Int {
        case data, lease
    }

    let settings: RedisSettings
    let scripts: Scripts
    let mailbox: Mailbox
    let loop: any EventLoop
    let logger: Logger
    let data: Connection
    let renewals: Connection
    /// Unique, so that a scheduler recognises its own lease if the reply that granted it was lost.
    let holder: String
    var lease: Lease
    var leadership: Leadership?
    /// Is fulfilled when the store has stopped after `close`.
    var closing: EventLoopPromise<Void>?

    private var follower = Follower()
    private var highestEpoch: Int64 = 0
    private var isAcquiring = false
    /// Up to when the leader was told that peers ask this standby.
    private var offeredAt = Instant.origin
    private var hasWorked = false
    private var hasStopped = false
    private var timers: [(number: Int, task: Scheduled<Void>)?] = [nil, nil]
    private var lastTimerNumber = 0
    private var flushTimer: Scheduled<Void>?
    private var troubles: [String?] = [nil, nil]

    init(
        _ settings: RedisSettings, tls: NIOSSLContext?, mailbox: Mailbox, loop: any EventLoop, logger: Logger
    ) {
        self.settings = settings
        self.mailbox = mailbox
        self.loop = loop
        self.logger = logger
        scripts = Scripts(cluster: settings.cluster)
        holder = "\(settings.holder) \(String(randomUInt64(), radix: 16))"
        lease = Lease(duration: settings.lease)
        data = Connection(settings, tls: tls, on: loop)
        renewals = Connection(settings, tls: tls, on: loop)
    }

    // MARK: Following

    func follow() {
        guard mailbox.unreadBytes < Limits.redisReadAheadBytes else {
            return after(Limits.redisFollowPeriod, on: .data, follow)
        }
        ask(scripts.read(holder: holder, from: follower.position)) { answer throws(Fault) in
            guard let progress = self.follower.absorb(answer) else { throw .malformed }
            self.hasWorked = true
            self.highestEpoch = max(self.highestEpoch, progress.epoch)
            // A replica lets a standby read, so reading alone does not show that the trouble has ended.
            if progress.remaining > .zero { self.note(nil, on: .data) }
            self.mailbox.note(isLeasedToOther: progress.remaining > .zero)
            self.mailbox.post(progress.events)
            guard progress.isAtEnd else { return self.follow() }
            let now = MonotonicClock.now
            self.lease.observed(remaining: progress.remaining, now: now)
            if case .wait(let free) = self.lease.step(now: now) {
                if self.offerToLead(now) { return }
                self.after(min(free - now, Limits.redisFollowPeriod), on: .data, self.follow)
            } else if self.mailbox.isReadyToLead {
                self.acquire()
            } else {
                self.after(Limits.redisFollowPeriod, on: .data, self.follow)
            }
        }
    }

    /// Tells the leader that peers have asked here, and then goes on reading. False if none has.
    private func offerToLead(_ now: Instant) -> Bool {
        let audience = mailbox.audience
        guard now >= offeredAt + lease.renewalPeriod, let reach = audience.reach(since: offeredAt) else {
            return false
        }
        offeredAt = audience.asOf
        ask(scripts.offer(holder: holder, reach: reach.rawValue)) { _ throws(Fault) in self.follow() }
        return true
    }

    private func acquire() {
        guard case .log(let term, let index) = follower.position else { return follow() }
        let askedAt = MonotonicClock.now
        let request = scripts.acquire(
            holder: holder, term: term, index: index, seen: highestEpoch,
            suffix: String(randomUInt64(), radix: 16), lease: settings.lease)
        isAcquiring = true
        ask(request) { answer throws(Fault) in
            guard answer.word == "ok" else { return self.closing == nil ? self.follow() : self.stop() }
            guard let leadership = Leadership(answer, parts: index, scripts: self.scripts) else {
                throw .malformed
            }
            self.highestEpoch = Int64(leadership.epoch.rawValue)
            self.lease.granted(askedAt: askedAt)
            self.lead(leadership)
        }
    }

    /// Sends a request of a standby. After a fault, the standby goes on reading.
    private func ask(_ request: Command, then handle: @escaping (Answer) throws(Fault) -> Void) {
        data.send([request], timeout: Limits.redisReplyTimeout) { result in
            self.isAcquiring = false
            do throws(Fault) {
                try handle(Answer(result.get()[0]))
            } catch {
                guard self.closing == nil else { return self.stop() }
                self.suffer(error, on: .data, retry: self.follow)
            }
        }
    }

    /// Stops leading and becomes a standby.
    /// - Parameter heir: the only standby that may take the lease, for the time of one.
    func resign(_ reason: String, to heir: String? = nil) {
        guard let old = leadership.take() else { return }
        mailbox.depose(reason)
        lease.resigned()
        cancelTimers()
        data.abandon()
        note(nil, on: .lease)
        let isLast = closing != nil
        let term = old.writer.term
        let request =
            heir.map { scripts.pass(term: term, to: $0, lease: settings.lease) }
            ?? scripts.release(term: term)
        // Redis may still count the lease. If this fails, standbys only wait longer.
        renewals.send([request], timeout: Limits.redisReleaseTimeout) { _ in
            if isLast { self.stop() } else if heir != nil, !self.hasStopped { self.follow() }
        }
        // A scheduler that was never told that it leads keeps what it has read.
        if old.isAnnounced { follower = Follower() }
        // Until the lease is passed on, this scheduler could take it again as its own.
        if !isLast, heir == nil { follow() }
    }

    // MARK: Timers and trouble

    /// Replaces the timer of a line.
    func after(_ delay: Interval, on line: Line, _ work: @escaping () -> Void) {
        timers[line.rawValue]?.task.cancel()
        lastTimerNumber += 1
        let number = lastTimerNumber
        let task = loop.assumeIsolated().scheduleTask(in: TimeAmount(delay)) {
            // NIO runs a cancelled task if it has already taken it for the present turn of the loop.
            if self.timers[line.rawValue]?.number == number { work() }
        }
        timers[line.rawValue] = (number, task)
    }

    private func cancelTimers() {
        for timer in timers { timer?.task.cancel() }
        timers = [nil, nil]
    }

    /// Reports a fault. Unless it ends the store, `retry` is called after a pause.
    func suffer(_ fault: Fault, on line: Line, retry: (() -> Void)? = nil) {
        let text = "Redis at \(settings.address) \(fault.text)"
        guard fault.kind == .passing || (fault.kind == .settings && hasWorked) else {
            mailbox.post([.failed(text)])
            return stop()
        }
        // The host name may lead to another server by now, such as a replica that has been promoted.
        (line == .data ? data : renewals).close()
        note(text, on: line)
        if let retry { after(Limits.redisRetryDelay, on: line, retry) }
    }

    func note(_ trouble: String?, on line: Line) {
        let before = troubles[0] ?? troubles[1]
        troubles[line.rawValue] = trouble
        let current = troubles[0] ?? troubles[1]
        if current != before { mailbox.post([.troubled(current)]) }
    }

    // MARK: Ending

    /// Stores what is waiting, releases the lease and stops.
    func close(_ done: EventLoopPromise<Void>) {
        closing = done
        guard !hasStopped, leadership != nil || isAcquiring else { return stop() }
        flushTimer = loop.assumeIsolated().scheduleTask(in: TimeAmount(Limits.redisFlushTimeout)) {
            if self.leadership == nil { self.stop() } else { self.resign(Self.closed) }
        }
        write()
    }

    static let closed = "the store was closed"

    /// Stops at once, and leaves the lease to expire.
    func stop() {
        hasStopped = true
        leadership = nil
        cancelTimers()
        flushTimer.take()?.cancel()
        data.close()
        renewals.close()
        closing.take()?.succeed()
    }
}
