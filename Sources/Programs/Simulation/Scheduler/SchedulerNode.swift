import SchedulerCore
import SchedulerServer
import SessionTransport
import StateStore
import TaskModel
import ZeroMQ

/// A production scheduler (`SchedulerLoop` with its `Acceptor`) over a simulated network, clock and store.
final class SchedulerNode: Node {
    /// What the present process has of the session of a peer.
    struct Link {
        /// The connection with its last hello; nil if the scheduler knows that it is closed.
        var connection: Connection?
        /// When its last frame was read over this connection, in true time.
        var lastArrival = Instant.origin
        /// From the last welcome; see `Session.begun`. Nil once the session has ended.
        var begun: UInt64?
        var sentThrough: UInt64 = 0
    }

    /// The parts that end with a term of the scheduler.
    final class Term {
        var loop: SchedulerLoop
        let acceptor: Acceptor

        init(_ loop: consuming SchedulerLoop, _ acceptor: Acceptor) {
            self.loop = loop
            self.acceptor = acceptor
        }
    }

    private(set) var configuration: SchedulerConfiguration
    private(set) lazy var term = makeTerm(makeAcceptor())
    /// Nil unless the schedulers share Redis.
    private(set) var lease: LeasedStore?
    private(set) var store: AuditedStore?
    private(set) var downUntil = Instant.origin
    var links: [SessionID: Link] = [:]
    /// Whether the process crashes after this turn, when only some of its frames have left.
    var isDying = false
    /// Whether nothing has happened since the last turn.
    private(set) var isSecondTurn = false
    private let hasBrokenClock: Bool
    private var crashesBefore = Instant.origin
    private var connections: [Connection] = []
    private var inbox: ArraySlice<(frame: Frame, connection: Connection)> = []
    private var outbox: [(frame: Frame, connection: Connection)] = []
    private var workersToDrain: [SessionID] = []
    private var sessionsToExpire: [SessionID] = []

    init(_ number: Int, world: World) {
        configuration = world.setting.scheduler
        hasBrokenClock = number == 0 && world.setting.hasBrokenClock
        super.init("scheduler \(number)", world: world)
        jitter = world.setting.turnDelayMax
        if world.setting.durability == .redis {
            clock.drift = hasBrokenClock ? -400_000 : Int64(world.random.number(-50_000...50_000))
            configuration.clockOrigin = .seconds(10_000) + world.upTo(.milliseconds(100)) + clock.offset * -1
        }
        start()
    }

    private func start() {
        if world.setting.durability == .redis {
            lease = LeasedStore(of: self)
            lease?.tend(at: max(world.now, downUntil))
        }
        term = makeTerm(makeAcceptor())
        world.plan(at: downUntil) { [self] in wake() }
    }

    /// - Parameter isConnected: false for a scheduler that only reads the store.
    func makeAcceptor(isConnected: Bool = true) -> Acceptor {
        let channel = Port(isConnected ? self : nil)
        return made { try Acceptor(world.setting.acceptor, over: channel, isLocal: world.setting.isLocal) }
    }

    private func makeTerm(_ acceptor: Acceptor) -> Term {
        let state: any CommitStore = if let lease { lease } else { world.journal }
        let term = Term(
            made { try SchedulerLoop(configuration, acceptor: acceptor, store: state, now: localNow) },
            acceptor)
        term.loop.observer = self
        term.loop.openPermits { [unowned world] address, _ in try SimulatedPermit(at: address, world: world) }
        store?.end()
        store = world.setting.makeStore(nil)
        if let store {
            store.owner = self
            term.loop.use(store.local)
        } else if let settings = world.setting.plainStores {
            term.loop.use(world.plainStore(settings))
        }
        links = [:]
        return term
    }

    func tell(_ step: SchedulerStep) { world.tell { try $0.observe(step, at: self) } }

    // MARK: The turn

    override func takeTurn() -> Instant {
        guard world.now >= downUntil else { return .distantFuture }
        tell(.beginsTurn)
        for session in exchange(&workersToDrain, with: []) where term.loop.core.worker(session) != nil {
            tell(.drains(session))
            term.loop.drain(worker: session)
        }
        // A hello that is still waiting would open the session again.
        while inbox.isEmpty, let session = sessionsToExpire.popLast() {
            term.acceptor.expire(session, now: localNow)
            for connection in connections where connection.peer.session == session { connection.close() }
        }
        runLoop()
        if let epoch = lease?.epoch, epoch != world.redis.epoch {
            world.count(failover: .twoLeaders)
            world.expect(hasBrokenClock, "a leader goes on after its lease")
        }
        if !isDying { tell(.endsTurn) }
        if isDying {
            crash(
                for: world.upTo(
                    world.random.element(of: [.milliseconds(5), .milliseconds(500), .seconds(5)])))
        } else if term.loop.isRetired {
            term = makeTerm(term.acceptor)
        } else if turns
            % (world.checkInterval * (world.options.workloads == [.tasks] && !world.faults.isOver ? 1 : 8))
            == 0
        {
            checkInvariants()
            if lease?.epoch != nil, !world.faults.isOver, world.random.happens(80 / world.workloads.count) {
                checkReplay()
            }
        }
        return sessionsToExpire.isEmpty ? term.loop.wakeUp : .origin
    }

    /// A turn must leave nothing undone, or that is only done when something else happens. So a checker may
    /// ask for a second turn at once, and watch what the scheduler does in it.
    func takeSecondTurn() {
        guard inbox.isEmpty, term.loop.wakeUp > localNow else { return }
        isSecondTurn = true
        runLoop()
        isSecondTurn = false
    }

    private func runLoop() {
        term.loop.turn(at: localNow)
        if let failure = term.loop.failure { world.complain(failure, nil) }
        if world.now < crashesBefore, lease?.isSettled == false, world.random.happens(300) { isDying = true }
        let frames = exchange(&outbox, with: [])
        for (frame, connection) in frames.prefix(isDying ? world.random.below(frames.count + 1) : .max) {
            world.attempt { try noteSending(frame) }
            connection.transmit(frame, toScheduler: false)
        }
    }

    /// An operator asks to drain the worker.
    func drain(_ worker: SessionID) {
        workersToDrain.append(worker)
        wake()
    }

    func expire(_ session: SessionID) {
        sessionsToExpire.append(session)
        wake()
    }

    // MARK: Faults

    /// One of the faults of a scheduler happens. With a journal, that is a crash.
    func fail() {
        let time = world.upTo(lease == nil ? world.setting.roundTrip : .seconds(6))
        guard let lease else { return crash(for: time) }
        switch world.random.below(7) {
        case 0, 1: crash(for: time)
        case 2: crashesBefore = world.now + .seconds(5)
        case 3: pause(for: time)
        case 4: stepDown(for: time)
        case let choice:
            world.note("\(name) loses the store for \(time.inMilliseconds) ms")
            world.count(failover: .partitioned)
            // Sometimes the answers of the store come late for a while before.
            lease.lag = choice == 5 ? .zero : world.upTo(.seconds(1))
            world.plan(within: choice == 5 ? .zero : ClusterSetting.leaderLease) { [self] in
                (lease.lag, lease.cutUntil) = (.zero, max(lease.cutUntil, world.now + time))
            }
        }
    }

    func crash(for time: Interval) {
        world.note("\(name) crashes")
        world.count(failover: .crashed)
        if let lease { lease.crash() } else { world.journal.crash() }
        restart(after: time)
    }

    /// The scheduler stores what it has appended, and gives up its lease.
    func stepDown(for time: Interval) {
        world.note("\(name) steps down")
        world.count(failover: .steppedDown)
        lease?.close()
        restart(after: time)
    }

    private func restart(after time: Interval) {
        for connection in connections { connection.close(tellingAfter: world.draw(world.setting.latency)) }
        (connections, inbox, workersToDrain, sessionsToExpire) = ([], [], [], [])
        (downUntil, crashesBefore, isDying) = (world.now + time, .origin, false)
        start()
        tell(.restarted)
    }

    override func pause(for time: Interval) {
        super.pause(for: time)
        world.count(failover: .paused)
        if let lease { lease.pausedUntil = pausedUntil }
        // With heartbeats, the peers notice the silence themselves.
        guard lease != nil, !world.setting.hasHeartbeats, time > ClusterSetting.leaderLease else { return }
        for connection in connections { connection.close(tellingAfter: ClusterSetting.leaderLease) }
    }

    override func heal() {
        super.heal()
        if lease == nil, downUntil > world.now {
            downUntil = world.now
            wake()
        }
        store?.disk.heal()
    }

    // MARK: Frames

    func accept(_ connection: Connection) -> UInt32 {
        connections.append(connection)
        return UInt32(connections.count - 1)
    }

    func arrive(_ frame: Frame, over connection: Connection) {
        guard connection.number < connections.count, connections[Int(connection.number)] === connection else {
            return
        }
        inbox.append((frame, connection))
        wake()
    }

    /// The channel of the acceptor.
    private final class Port: Channel {
        private unowned let node: SchedulerNode?

        init(_ node: SchedulerNode?) { self.node = node }

        var descriptor: Int32 { -1 }
        var hasInput: Bool { node?.inbox.isEmpty == false }

        func receive() -> RawFrame? {
            guard let node, let (frame, connection) = node.inbox.popFirst() else { return nil }
            node.world.attempt { try node.noteArrival(of: frame, over: connection) }
            return frame.raw(from: connection.number)
        }

        func send(_ frame: borrowing Message, _ attachments: [MessagePart], to peer: UInt32?) -> Socket.Sent {
            guard let node, let connection = peer.map({ node.connections[Int($0)] }) else {
                return .unreachable
            }
            guard connection.seemsOpenToScheduler else {
                for (session, link) in node.links where link.connection === connection {
                    node.links[session]?.connection = nil
                }
                return .unreachable
            }
            node.outbox.append((Frame(bytes: frame.bytes, attachments: attachments), connection))
            return .sent
        }

        func endTurn(now: Instant) {}
    }
}
