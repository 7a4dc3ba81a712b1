// A scheduler begins as a standby: it reads the commits of its store, and sends peers elsewhere. When the
// store gives it the lead, it goes on from what it has read.
//
//     standby ──▶ leader ──▶ retired
//        └────────────────────▲
//
// A leader that is deposed has changed its tables in ways that the store may not have. So it is retired: its
// service drops it, and starts a new standby on the same store.

import Logging
import SchedulerCore
import Services
import SessionTransport
import StateStore
import TaskModel
import Wire

struct Leadership {
    enum Role { case standby, leader, retired }

    var role = Role.standby
    /// Its own epoch, which is 0 for a standby, and that of the last leader that has written to the store.
    var epoch = Epoch(0)
    var previousEpoch = Epoch(0)
    /// A temporary error of the store, and a permanent one.
    var trouble: String?
    var failure: String?
    var troubledAt = Instant.origin
    /// The hash of the commit that is the reason of the failure, if any.
    var unusableCommit: Int?
    /// Whether the store has entries that cannot be read, which a snapshot has to replace.
    var hasSkipped = false
    /// No snapshot is taken before this time. Its pause would delay the peers that look for this leader.
    var settlesAt = Instant.origin
    /// The epoch that the store has granted. The next turn begins to lead with it.
    var offered: Epoch?
    /// Whether the store may have further events.
    var hasNews = true
}

extension SchedulerLoop {
    package var isLeader: Bool { leadership.role == .leader }

    /// Whether this scheduler has to be replaced by a new one.
    package var isRetired: Bool { leadership.role == .retired }

    /// Whether the journal may still turn out to be damaged. A standby reads nothing; its trouble says so.
    var isReadingJournal: Bool {
        state.store.durability == .journal && !isLeader && leadership.trouble == nil
    }

    /// Why the store cannot be used. No new scheduler can go on from it.
    package var failure: String? { leadership.failure }

    mutating func takeStateEvents() {
        if let epoch = leadership.offered.take() { lead(epoch) }
        var bytesRead = 0
        // A standby answers peers and operators between large parts of the state.
        while !isRetired, bytesRead < Limits.commitBytesPerTurnMax {
            guard let event = state.store.next(now: now) else {
                leadership.hasNews = false
                return
            }
            if case .read(let commit) = event { bytesRead += commit.count }
            if case .leads(let epoch) = event, bytesRead > 0 {
                // Reading took time, and the time that peers have to return counts from `now`.
                leadership.offered = epoch
                break
            }
            take(event)
        }
        leadership.hasNews = true
    }

    private mutating func take(_ event: StateEvent) {
        switch event {
        case .written(let count): state.confirm(commits: count)
        case .read(let commit):
            do throws(WireError) {
                try restore(commit)
            } catch {
                leadership.unusableCommit = commit.hashValue
                take(.failed("the stored state cannot be read: \(error)"))
            }
        case .leads(let epoch): lead(epoch)
        case .troubled(let trouble):
            leadership.trouble = trouble
            if let trouble {
                leadership.troubledAt = now
                logger.warning("the store of the state says: \(trouble)")
            } else if now > leadership.troubledAt {
                // A trouble that is over at once was a warning, which must not seem to be taken back.
                logger.notice("the store of the state works")
            }
        case .deposed(let reason):
            logger.warning("scheduler is deposed and becomes a standby", metadata: ["why": "\(reason)"])
            retire()
        case .reset: retire()
        case .failed(let failure):
            leadership.failure = failure
            retire()
        }
    }

    private mutating func lead(_ epoch: Epoch) {
        (leadership.role, leadership.epoch) = (.leader, epoch)
        acceptor.lead(epoch)
        if configuration.isWatched { feed = TaskFeed(of: self) }
        // Without stored entries, the services only note that they lead.
        if !hosting.isInUse { hosting.host.leads(isOpen: { _ in true }, isAwaited: { _ in true }) }
        guard state.isDurable else { return }
        leadership.settlesAt = now + (state.store.lease ?? .zero)
        awaitWorkers()
        absorb(.leadTaken(awaitsWorkers: !returning.awaitedWorkers.isEmpty))
        // Tasks that end now need their outcomes before others are attached to them.
        runActions()
        for client in peers.allClients() {
            awaitReturn(of: client)
            if let objects = objectsInUse { storeRestoredPuts(of: client, objects) }
            attachRestored(of: client)
        }
        if hosting.isInUse { leadServices() }
        if returning.awaitedWorkers.isEmpty { dismissClientsOfLostAttempts() }
        // A hello of this very turn may need the room of a session that is done.
        if batches.isInUse { tendLeftSessions() }
        let status = core.status()
        logger.notice(
            "scheduler leads",
            metadata: [
                "epoch": "\(epoch.rawValue)", "sessions": "\(status.sessions)",
                "unfinished": "\(status.waiting + status.ready)", "results": "\(status.kept)",
            ])
    }

    private mutating func retire() {
        leadership.role = .retired
        actions.removeAll()
        acceptor.standBy(now: now)
    }

    /// What the peers of a durable cluster have to know.
    func stateFields(isDurable: Bool) -> [Field] {
        let silence = state.store.lease.map { UInt64($0.nanoseconds / 1_000_000) }
        return (isDurable ? [Field("durability", .string(state.store.durability.rawValue))] : [])
            + (silence.map { [Field("silence_ms", .unsigned($0))] } ?? [])
    }
}
