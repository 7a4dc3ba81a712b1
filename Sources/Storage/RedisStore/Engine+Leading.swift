// The leader's two activities: rounds of writes, and renewals. Either ends the term when Redis refuses it.

internal import Logging
internal import NIOCore
internal import Posix
internal import StateStore
internal import TaskModel

/// What the store's thread knows about its term.
final class Leadership {
    let epoch: Epoch
    let growth: Mailbox.Growth
    var writer: Writer
    /// The round that Redis has not confirmed yet.
    var round: Writer.Round?
    var confirmedCommits: UInt64 = 0
    var confirmedParts: Int64
    /// Whether `leads` has been posted.
    var isAnnounced = false
    /// The bases of snapshots, oldest first, and when the log before them may be removed.
    var bases: [(parts: Int64, due: Instant)]
    var trimmable: Int64 = 0
    var succession = Succession(now: MonotonicClock.now)

    /// Reads the reply of the script `acquire`.
    init?(_ answer: Answer, parts: Int64, scripts: Scripts) {
        guard let epoch = answer.number(0), let term = answer.text(1), let base = answer.number(2),
            let bytes = answer.number(3), let baseBytes = answer.number(4), let size = answer.number(5)
        else { return nil }
        self.epoch = Epoch(UInt64(epoch))
        growth = Mailbox.Growth(logBytes: Int(bytes - baseBytes), snapshotBytes: Int(size))
        writer = Writer(term: term, scripts: scripts, parts: parts, bytes: bytes)
        confirmedParts = parts
        bases = [(base, MonotonicClock.now + Limits.redisTrimDelay)]
    }
}

extension Engine {
    func lead(_ term: Leadership) {
        leadership = term
        // The release of an earlier term may be unanswered.
        renewals.abandon()
        keepLease()
        guard leadership === term else { return }
        // A new leader acts on its epoch and on all that it has read, so the replicas must have both first.
        guard settings.replicas == 0 else { return send(term.writer.nextRound(), in: term) }
        note(nil, on: .data)
        announce(term)
        write()
    }

    private func announce(_ term: Leadership) {
        guard !term.isAnnounced, let end = lease.end else { return }
        term.isAnnounced = true
        mailbox.lead(term.epoch, until: end, growth: term.growth)
    }

    /// Starts the next round, unless one is under way.
    func write() {
        guard let term = leadership, term.isAnnounced else { return }
        guard mailbox.takesOrders else { return resign(Mailbox.leaseEnded) }
        guard term.round == nil else { return }
        for order in mailbox.takeOrders() { term.writer.add(order) }
        if !term.writer.isIdle {
            send(term.writer.nextRound(), in: term)
        } else if closing != nil {
            resign(Self.closed)
        }
    }

    private func send(_ round: Writer.Round, in term: Leadership) {
        term.round = round
        let wait = command("WAIT", "\(settings.replicas)", "\(Limits.redisReplicaTimeout.wholeMilliseconds)")
        let commands = round.commands + (settings.replicas > 0 ? [wait] : [])
        let sentAt = MonotonicClock.now
        data.send(commands, timeout: Limits.redisReplyTimeout) { result in
            do throws(Fault) {
                let replies = try result.get()
                for reply in replies.prefix(round.commands.count) {
                    if let reason = try Answer(reply).dismissal { return self.resign(reason) }
                }
                if replies.count > round.commands.count { try self.countReplicas(replies[replies.count - 1]) }
                term.writer.size.note(
                    round.bytes, took: MonotonicClock.now - sentAt, lease: self.settings.lease)
                self.confirm(round, in: term)
            } catch {
                self.suffer(error, on: .data) { self.send(round, in: term) }
            }
        }
    }

    private func countReplicas(_ reply: Reply) throws(Fault) {
        if case .error(let text) = reply { throw Fault(reply: text) }
        guard case .integer(let count) = reply, count >= settings.replicas else {
            throw Fault(
                .passing,
                "has fewer replicas that keep up than wait=\(settings.replicas) asks for; check its replicas")
        }
    }

    private func confirm(_ round: Writer.Round, in term: Leadership) {
        note(nil, on: .data)
        announce(term)
        mailbox.confirm(
            commits: round.commits > term.confirmedCommits ? round.commits : nil,
            snapshot: round.adopted?.serial)
        if let base = round.adopted?.base {
            term.bases.append((base, MonotonicClock.now + Limits.redisTrimDelay))
        }
        (term.round, term.confirmedCommits, term.confirmedParts) = (nil, round.commits, round.parts)
        write()
    }

    /// Does what the lease asks for, and sets the timer for its next step.
    private func keepLease() {
        guard let term = leadership else { return }
        let now = MonotonicClock.now
        switch lease.step(now: now) {
        case .resign, .acquire: resign(Mailbox.leaseEnded)
        case .wait(let instant): after(instant - now, on: .lease, keepLease)
        case .renew where renewals.isBusy: after((lease.end ?? now) - now, on: .lease, keepLease)
        case .renew:
            // The store asks for the lease again only after its scheduler has taken `deposed`.
            guard mailbox.probe(now: now) <= max(settings.stallMax, settings.lease) else {
                logger.error("the scheduler's thread hangs; the lease is given up for a standby")
                return resign("the scheduler's thread has hung for too long")
            }
            lease.renewing(now: now)
            renew(term, askedAt: now)
            keepLease()
        }
    }

    private func renew(_ term: Leadership, askedAt: Instant) {
        while let base = term.bases.first, base.due <= askedAt {
            term.trimmable = term.bases.removeFirst().parts
        }
        let request = scripts.renew(
            term: term.writer.term, holder: holder, milliseconds: settings.lease.wholeMilliseconds,
            confirmed: term.confirmedParts, trimmable: term.trimmable)
        // If the connection is dead, this timeout leaves time to renew on another one.
        renewals.send([request], timeout: lease.renewalPeriod * 2) { result in
            do throws(Fault) {
                let answer = try Answer(result.get()[0])
                if let reason = answer.dismissal { return self.resign(reason) }
                if let reach = answer.number(0).flatMap(Reach.init), let heir = answer.text(1),
                    term.succession.givesWay(to: reach, self.mailbox.audience, lease: self.settings.lease)
                {
                    return self.resign("peers reach a standby, but not this scheduler", to: heir)
                }
                self.lease.renewed(askedAt: askedAt, now: MonotonicClock.now)
                if let end = self.lease.end { self.mailbox.extendLease(until: end) }
                self.note(nil, on: .lease)
            } catch {
                self.suffer(error, on: .lease)
            }
            self.keepLease()
        }
    }
}
