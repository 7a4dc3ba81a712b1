import SchedulerCore
import SchedulerServer
import SessionCore
import SessionTransport
import StateStore
import TaskModel
import Wire
import ZeroMQ

/// A production scheduler that may lead. It has a turn only when something arrives, or if it asks.
final class Candidate {
    private unowned let world: FailoverWorld
    private let number: Int
    private let clock: Clock
    private let configuration: SchedulerConfiguration
    private var channel = QueuedChannel()
    private var acceptor: Acceptor
    private var loop: SchedulerLoop
    private(set) var store: LeasedStore
    /// The connections of this process.
    private var connections: [PeerConnection] = []
    private var planned = Instant.distantFuture
    private var (downUntil, pausedUntil, crashesBefore) = (Instant.origin, Instant.origin, Instant.origin)

    init(_ number: Int, world: FailoverWorld) {
        self.world = world
        self.number = number
        let isBroken = number == 0 && world.setting.hasBrokenClock
        let drift = isBroken ? -400_000 : Int64(world.random.number(-50_000...50_000))
        let clock = Clock(offset: .seconds(1_000) + world.upTo(.seconds(1_000)), drift: drift)
        var configuration = SchedulerConfiguration(name: "", addresses: [])
        let origin = Interval.seconds(10_000) + world.upTo(.milliseconds(100))
        configuration.clockOrigin = Interval(nanoseconds: origin.nanoseconds - clock.offset.nanoseconds)
        configuration.core.unservableGrace = nil
        configuration.core.dropsPerTurnMax = world.random.element(of: [3, Limits.dropsPerTurnMax])
        (configuration.functionsRemovedMin, configuration.requirementsKeptMin) = (1, 0)
        configuration.workerLease = FailoverSetting.workerLease
        configuration.resultsRetention = world.setting.retention
        if world.setting.hasLittleRoom { configuration.resultsBytesMax = 2_000 }
        if world.setting.splitsCommits { configuration.commitBytes = 0 }
        world.configure(&configuration)
        self.clock = clock
        self.configuration = configuration
        let (store, acceptor) = (LeasedStore(clock: clock, world: world), Self.acceptor(channel))
        self.store = store
        self.acceptor = acceptor
        loop = Self.loop(configuration, acceptor, store, clock.reading(at: world.now))
        start()
    }

    /// There are no heartbeats, whose turns would hide a missing wake-up. Peers end their connections.
    private static func acceptor(_ channel: QueuedChannel) -> Acceptor {
        var sessions = AcceptorConfiguration(addresses: [], epoch: Epoch(0))
        sessions.heartbeat = ObjectWorld.never
        sessions.policy.heartbeat = ObjectWorld.never
        (sessions.clientLease, sessions.workerLease) = (ObjectWorld.never * 5, ObjectWorld.never * 5)
        sessions.clientLeaseMax = sessions.clientLease
        do {
            return try Acceptor(sessions, over: channel, isLocal: false)
        } catch {
            preconditionFailure("the simulated scheduler cannot be made: \(error)")
        }
    }

    private static func loop(
        _ configuration: SchedulerConfiguration, _ acceptor: Acceptor, _ store: any CommitStore,
        _ now: Instant
    ) -> SchedulerLoop {
        do {
            return try SchedulerLoop(configuration, acceptor: acceptor, store: store, now: now)
        } catch {
            preconditionFailure("the simulated scheduler cannot be made: \(error)")
        }
    }

    private var localNow: Instant { clock.reading(at: world.now) }

    private func start() {
        loop.observer = world.witness
        store.onEvent = { [unowned self] in wake(at: world.now) }
        store.tend(at: max(world.now, downUntil))
    }

    // MARK: Connections

    /// The number of the new connection; nil if there is no process.
    func accept(_ connection: PeerConnection) -> UInt32? {
        guard world.now >= downUntil else { return nil }
        connections.append(connection)
        return UInt32(connections.count - 1)
    }

    func arrive(_ bytes: [UInt8], over connection: PeerConnection) {
        guard let peer = connection.number, Int(peer) < connections.count,
            connections[Int(peer)] === connection
        else { return }
        channel.inbox.append((bytes, peer))
        // Frames that arrive meanwhile share the turn.
        wake(at: world.now + world.upTo(world.setting.linkDelayMax))
    }

    // MARK: Turns

    private func wake(at instant: Instant) {
        let instant = max(instant, pausedUntil)
        guard instant < planned else { return }
        planned = instant
        world.plan(at: instant) { [unowned self] in if planned == instant { turn() } }
    }

    private func turn() {
        planned = .distantFuture
        guard world.now >= pausedUntil else { return wake(at: pausedUntil) }
        loop.turn(at: localNow)
        world.expect(loop.failure == nil, loop.failure ?? "")
        if let epoch = store.epoch, epoch != world.redis.epoch {
            world.count(.twoLeaders)
            world.expect(number == 0 && world.setting.hasBrokenClock, "a leader goes on after its lease")
        }
        let crashes = world.now < crashesBefore && !store.isSettled && world.random.happens(300)
        let frames = channel.outbox.prefix(crashes ? world.random.below(channel.outbox.count + 1) : .max)
        channel.outbox = []
        for (bytes, peer) in frames { world.attempt { try connections[Int(peer)].deliver(bytes) } }
        if crashes { return crash(for: world.upTo(.seconds(6))) }
        if loop.isRetired {
            loop = Self.loop(configuration, acceptor, store, localNow)
            loop.observer = world.witness
        } else if loop.isLeader, world.random.happens(100) {
            checkInvariants()
            if world.random.happens(200) { compareWithReplay() }
        }
        let due = loop.wakeUp
        guard due < localNow + .seconds(10_000) else { return }
        wake(at: due <= localNow ? world.now + .microseconds(1) : clock.instant(of: due))
    }

    // MARK: Faults

    func crashesInTurn(before instant: Instant) { crashesBefore = instant }

    func crash(for time: Interval) {
        world.note("scheduler \(number) crashes")
        world.count(.crashed)
        store.crash()
        restart(after: time)
    }

    /// It stores what it has appended, and gives up its lease.
    func stepDown(for time: Interval) {
        world.note("scheduler \(number) steps down")
        world.count(.steppedDown)
        store.close()
        restart(after: time)
    }

    private func restart(after time: Interval) {
        for connection in connections { connection.reset() }
        (connections, channel) = ([], QueuedChannel())
        (downUntil, pausedUntil, crashesBefore) = (world.now + time, .origin, .origin)
        store = LeasedStore(clock: clock, world: world)
        acceptor = Self.acceptor(channel)
        loop = Self.loop(configuration, acceptor, store, localNow)
        start()
    }

    func pause(for time: Interval) {
        world.note("scheduler \(number) pauses for \(time.nanoseconds / 1_000) us")
        world.count(.paused)
        pausedUntil = max(pausedUntil, world.now + time)
        store.pausedUntil = pausedUntil
        guard time > FailoverSetting.lease else { return }
        for connection in connections { world.plan(after: FailoverSetting.lease) { connection.reset() } }
    }

    /// It cannot reach the store, and still serves its peers.
    func partition(for time: Interval) {
        world.note("scheduler \(number) loses the store for \(time.nanoseconds / 1_000) us")
        world.count(.partitioned)
        store.cutUntil = max(store.cutUntil, world.now + time)
    }

    /// The answers of the store come late for a while, and then it cannot be reached.
    func congest(thenPartitionFor time: Interval) {
        world.note("scheduler \(number) gets late answers")
        store.lag = world.upTo(.seconds(1))
        world.plan(within: FailoverSetting.lease) { [unowned self] in
            store.lag = .zero
            partition(for: time)
        }
    }

    // MARK: Checks

    private func checkInvariants() {
        if let broken = loop.core.checkInvariants() {
            world.expect(false, "the core's invariants: \(broken)")
        }
    }

    var serviceBytes: Int { loop.serviceBytes }

    /// The snapshot of a standby that has read these commits.
    func replay(_ commits: [[UInt8]]) throws(TransportError) -> [[UInt8]] {
        try FinishedStore.replay(commits, configuration, Self.acceptor(QueuedChannel()), now: localNow)
    }

    func compareWithReplay() {
        guard store.isSettled, store.epoch == world.redis.epoch else { return }
        let auditor = world.auditor
        let replayed: [[UInt8]]
        do {
            replayed = try replay(world.redis.state)
        } catch {
            return world.expect(false, "\(error)")
        }
        world.count(.replayCompared)
        if let difference = StoredState(replayed).difference(from: world.witness.state) {
            world.expect(false, "a standby \(difference.what)", difference.task)
        }
        let difference = StoredEntry.difference(live: loop.snapshot(), replayed: replayed) {
            auditor.tasks[$0]?.isIdempotent == false
        }
        world.expect(difference == nil, "the replay differs from the leader: \(difference ?? "")")
    }

    func checkEmpty() {
        checkInvariants()
        compareWithReplay()
        let status = loop.core.status()
        let counts = [
            ("sessions", status.sessions),
            ("tasks", status.waiting + status.ready + status.held + status.kept),
            ("payloads", loop.tasksKept), ("bytes of results", loop.resultBytes),
            ("workers too many", status.workers - world.workers.count { !$0.isDead }),
        ]
        for (name, count) in counts { world.expect(count == 0, "the leader ends with \(count) \(name)") }
    }
}

/// Frames without attachments, by the number of their connection.
private final class QueuedChannel: Channel {
    var inbox: [(bytes: [UInt8], peer: UInt32)] = []
    var outbox: [(bytes: [UInt8], peer: UInt32)] = []

    var descriptor: Int32 { -1 }
    var hasInput: Bool { !inbox.isEmpty }

    func receive() -> RawFrame? {
        guard !inbox.isEmpty else { return nil }
        let (bytes, peer) = inbox.removeFirst()
        return RawFrame(Message(copying: bytes), attachments: [], peer: peer)
    }

    func send(_ frame: borrowing Message, _ attachments: [MessagePart], to peer: UInt32?) -> Socket.Sent {
        guard let peer else { return .unreachable }
        outbox.append((frame.bytes, peer))
        return .sent
    }

    func endTurn(now: Instant) {}
}
