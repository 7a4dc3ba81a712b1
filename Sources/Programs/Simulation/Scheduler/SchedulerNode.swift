// The production scheduler (SchedulerServer with its acceptor) over a simulated network, clock and store.

import SchedulerCore
import SchedulerServer
import SessionCore
import SessionTransport
import StateStore
import TaskModel
import Wire
import ZeroMQ

final class SchedulerNode: Node {
    /// The peer of a session.
    struct Peer {
        let process: NodeProcess
        var frames: WrittenFrames
        /// The connection with its last hello; nil if the scheduler knows that it is closed.
        var connection: Int?
        /// When its last frame was read over this connection, in true time.
        var lastArrival = Instant.origin
        /// From the last welcome; see `Session.begun`.
        var begun: UInt64 = 0
    }

    var inbox: [(frame: Frame, connection: Int)] = []
    /// The sessions of workers that an operator wants to drain.
    var workersToDrain: [SessionID] = []
    /// When the last complete turn took place, in true time.
    private(set) var turnBefore = Instant.origin

    let channel = SimulatedChannel()
    var acceptor: Acceptor
    let store: SimulatedStore
    var loop: SchedulerLoop
    private let payloads = Payloads()
    var peers: [SessionID: Peer] = [:]
    /// How many tasks have ended with each status.
    var ends = [UInt64](repeating: 0, count: OutcomeStatus.allCases.count)
    /// How many tasks of each session have not ended.
    var unfinished: [SessionID: Int] = [:]
    /// The names of backends that each client was told.
    var backendsTold: [SessionID: [BackendName]] = [:]
    /// The sessions that the present scheduler has from the store.
    var restored: Set<SessionID> = []
    /// When the process of a worker last seemed to have died, in true time.
    var lastDeath: Instant?
    var turns = 0
    /// Whether nothing has happened since the last turn; see `SecondTurn.swift`.
    var isSecondTurn = false
    /// If the scheduler crashes in this turn, how many frames leave before.
    private var framesBeforeCrash = 0

    init(world: World, _ setting: Setting) {
        store = SimulatedStore(world: world, isDurable: setting.has(.durable))
        acceptor = Self.acceptor(setting, channel)
        loop = Self.loop(setting, acceptor, store)
        super.init(0, world: world)
        channel.node = self
        loop.observer = self
    }

    static func acceptor(_ setting: Setting, _ channel: SimulatedChannel) -> Acceptor {
        do throws(TransportError) {
            return try Acceptor(setting.acceptor, over: channel, isLocal: setting.has(.patientClients))
        } catch {
            preconditionFailure("the simulated scheduler cannot be made: \(error)")
        }
    }

    static func loop(
        _ setting: Setting, _ acceptor: Acceptor, _ store: SimulatedStore
    ) -> SchedulerLoop {
        var configuration = setting.scheduler
        if store.splitsCommits { configuration.commitBytes = 0 }
        do throws(TransportError) {
            return try SchedulerLoop(configuration, acceptor: acceptor, store: store, now: .origin)
        } catch {
            preconditionFailure("the simulated scheduler cannot be made: \(error)")
        }
    }

    // MARK: The turn

    override func takeTurn() {
        let now = localNow
        defer { turnBefore = world.now }
        loop.limitNewSessions(toTasks: world.sessionTasksMax)
        for session in workersToDrain where loop.core.worker(session) != nil {
            world.auditor.drained(session)
            loop.drain(worker: session)
        }
        workersToDrain.removeAll()
        framesBeforeCrash = world.setting.has(.durable) ? world.random.below(4) : 0
        loop.turn(at: now)
        if let failure = loop.failure { world.complain(failure, nil) }
        takeSecondTurn(now)
        if store.isSchedulerDying { return restart() }
        planStore()
        check()
        let due = loop.wakeUp
        if due <= now { wake() } else { turn(byLocal: due) }
    }

    private func planStore() {
        guard let number = store.handOver() else { return }
        let delay = world.random.interval(.zero, world.faults.storeDelayMax)
        store.busyUntil = max(world.now + delay, store.busyUntil)
        world.queue.plan(.stored(upTo: number), at: store.busyUntil)
    }

    func stored(upTo number: UInt64) {
        store.confirm(number)
        wake()
    }

    // MARK: Frames

    /// Encodes a frame when it is written for the first time, because its definitions depend on the frames
    /// before it.
    func written(_ frame: Frame, by node: Int) {
        if case .hello(_, _, _, let generation) = frame.kind, peers[frame.session] == nil {
            peers[frame.session] = Peer(
                process: NodeProcess(node: node, generation: generation),
                frames: WrittenFrames(
                    frame.session, renewsFunctions: world.setting.renewsFunctions))
        }
        guard case .data(let number, _, _) = frame.kind, let peer = peers[frame.session] else { return }
        let isClient = !world.isWorker(peer.process.node)
        let mayForget = isClient && world.setting.has(.functionsForgotten)
        let forgets = mayForget && world.random.happens(world.setting.theme == .chains ? 15 : 100)
        let mayBreak = mayForget && world.options.faults != .none && !world.isHealed
        peers[frame.session]?.frames.write(
            number, frame.records, initializers: isClient ? world.initializers(of: frame.session) : 0,
            forgetsFunction: forgets,
            functionsInUse: forgets ? world.client(peer.process.node).functionsInUse : [],
            breaksProtocol: mayBreak && world.random.happens(5), payloads)
    }

    /// The next frame for the acceptor.
    func receive() -> RawFrame? {
        guard !inbox.isEmpty else { return nil }
        let (frame, connection) = inbox.removeFirst()
        // The hello of an earlier session with the same id does not renew the lease.
        if case .hello(_, let received, let begun, _) = frame.kind,
            received == 0 || begun == peers[frame.session]?.begun
        {
            peers[frame.session]?.connection = connection
        }
        // Nor does a frame for the previous scheduler.
        if peers[frame.session]?.connection == connection,
            frame.header?.epoch.rawValue ?? .max >= store.log.epoch
        {
            peers[frame.session]?.lastArrival = world.now
        }
        var bytes = ByteWriter()
        var attachments: [MessagePart] = []
        if case .hello(let epoch, let received, let begun, _) = frame.kind {
            var hello = hello(frame.session, epoch, received)
            if received > 0 { hello.fields.append(Field("begun", .unsigned(begun))) }
            bytes.raw(hello.encoded())
        } else if var header = frame.header {
            let written = peers[frame.session]?.frames[header.number]
            if header.kind == .data, let written {
                header.records = written.count
                attachments = written.attachments.map { MessagePart(Message(sharing: $0)) }
            }
            bytes.frameHeader(header)
            if header.kind == .data, let written { bytes.raw(written.records) }
        }
        return RawFrame(
            Message(copying: bytes.bytes), attachments: attachments, peer: UInt32(connection))
    }

    private func hello(_ session: SessionID, _ epoch: Epoch, _ received: UInt64) -> Handshake {
        var hello = Handshake(
            kind: .hello, role: .client, session: session, epoch: epoch, received: received,
            fields: [Field("python", .string("3.11"))])
        guard let process = peers[session]?.process, let worker = world.worker(process.node) else {
            if let most = world.setting.valueBytesUnasked(session) {
                hello.fields.append(Field("value_bytes", .unsigned(UInt64(most))))
            }
            return hello
        }
        let offer = worker.offer
        hello.role = .worker
        hello.fields = offer.amounts.fields(besides: Amounts(cpus: offer.slots))
        hello.fields.append(Field("slots", .unsigned(UInt64(offer.slots))))
        hello.fields.append(Field("life", .unsigned(UInt64(process.node) << 32 | UInt64(process.generation))))
        if offer.engine > 0 { hello.fields.append(Field("backend", .string(Engine.name(offer.engine)))) }
        if offer.python { hello.fields.append(Field("python", .string("3.11"))) }
        if offer.swift { hello.fields.append(Field("swift", .string(WrittenFrames.functionName))) }
        if offer.labels != 0 { hello.fields.append(Field("labels", .string(labelLines(offer.labels)))) }
        return hello
    }

    /// Decodes a frame of the acceptor and sends it. Returns false if the connection is known to be closed.
    func send(_ frame: borrowing Message, _ attachments: [MessagePart], over connection: Int) -> Bool {
        if store.isSchedulerDying {
            if framesBeforeCrash == 0 { return true }
            framesBeforeCrash -= 1
        }
        do throws(WireError) {
            let sent = try frame.withBytes { (bytes: RawSpan) throws(WireError) in
                try Frame(bytes, attachments, payloads, world)
            }
            if case .welcome(_, _, let begun, _, _, _) = sent.kind {
                peers[sent.session]?.begun = begun
                world.count(SessionActionName.sendWelcome)
            }
            if case .refusal = sent.kind { world.count(SessionActionName.sendRefusal) }
            if world.network.send(sent, over: connection, toScheduler: false) { return true }
            peers[sent.session]?.connection = nil
            return false
        } catch {
            world.complain("the scheduler sends a frame that cannot be read: \(error)", nil)
            return true
        }
    }

    /// The records that the scheduler writes, before they are sent.
    func read(_ record: [UInt8], _ attachments: [MessagePart]) -> [Record] {
        do throws(WireError) {
            return try Message(copying: record).withBytes { (bytes: RawSpan) throws(WireError) in
                try ReadRecords(bytes, at: 0, count: 1, attachments, payloads, world).records
            }
        } catch {
            world.complain("the scheduler writes a record that cannot be read: \(error)", nil)
            return []
        }
    }
}

extension Setting {
    /// Chains and the choice between engines need functions that live long enough to be measured.
    fileprivate var renewsFunctions: Bool { has(.functionsForgotten) && theme != .chains && engines.isEmpty }

    fileprivate var acceptor: AcceptorConfiguration {
        var acceptor = AcceptorConfiguration(addresses: [], epoch: Epoch(1))
        acceptor.policy = policy
        acceptor.heartbeat = policy.heartbeat
        acceptor.clientLease = clientLease
        acceptor.detachedClientLease = clientLease
        acceptor.workerLease = workerLease
        return acceptor
    }

    var scheduler: SchedulerConfiguration {
        var scheduler = SchedulerConfiguration(name: "", addresses: [])
        scheduler.functionsRemovedMin = functionsRemovedMin
        if functionsRemovedMin == 0 { scheduler.requirementsKeptMin = 0 }
        scheduler.resultsRetention = .zero
        scheduler.workerLease = .zero
        scheduler.core.strategy = strategy
        scheduler.core.unservableGrace = unservableGrace
        scheduler.core.restoredGrace = .zero
        scheduler.core.dropsPerTurnMax = dropsPerTurnMax
        scheduler.core.sentValueBytesMax = heldValuesBytesMax / 2
        scheduler.expected = expected.map { offer in
            var resources: [String: UInt64] = [:]
            for kind in Amounts.Kind.allCases { resources["\(kind)"] = UInt64(offer.amounts[kind]) }
            return ExpectedOffer(
                resources: resources, labels: labelLines(offer.labels).split(separator: "\n").map(String.init)
            )
        }
        return scheduler
    }
}
