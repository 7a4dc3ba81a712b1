import ObjectStore
import SchedulerCore
import SchedulerServer
import SessionCore
import SessionTransport
import StateStore
import TaskModel
import Wire
import ZeroMQ

/// One process of the production scheduler. It has a turn only when something arrives, or if it asks.
final class ObjectScheduler {
    private final class Lines: Channel {
        var inbox: [(bytes: [UInt8], attachments: [MessagePart], peer: UInt32)] = []
        var outbox: [(bytes: [UInt8], attachments: [MessagePart], peer: UInt32)] = []

        var descriptor: Int32 { -1 }
        var hasInput: Bool { !inbox.isEmpty }

        func receive() -> RawFrame? {
            guard !inbox.isEmpty else { return nil }
            let (bytes, attachments, peer) = inbox.removeFirst()
            return RawFrame(Message(copying: bytes), attachments: attachments, peer: peer)
        }

        func send(_ frame: borrowing Message, _ attachments: [MessagePart], to peer: UInt32?) -> Socket.Sent {
            guard let peer else { return .unreachable }
            outbox.append((frame.bytes, attachments, peer))
            return .sent
        }

        func endTurn(now: Instant) {}
    }

    let epoch: UInt64
    let store: AuditedStore
    var loop: SchedulerLoop
    private unowned let world: ObjectWorld
    private let lines = Lines()
    private var planned = Instant.distantFuture

    init(epoch: UInt64, world: ObjectWorld) {
        self.world = world
        self.epoch = epoch
        let (setting, settings) = (world.setting, world.setting.store(&world.random))
        store = AuditedStore(settings, isSafe: true, cachesCopies: world.random.happens(500), world: world)
        var configuration = SchedulerConfiguration(name: "", addresses: [])
        configuration.objects = settings
        // The budget for lineage is a share of this, and would be nothing with such small stores.
        configuration.objects.memoryMax = Limits.lineageBytesMax
        if setting.isLineageAShare {
            configuration.objects.memoryMax = 16 * setting.lineageBytesMax
        } else {
            configuration.core.lineageBytesMax = setting.lineageBytesMax
        }
        configuration.core.lineageDepthMax = setting.lineageDepthMax
        configuration.core.smallLineagesBytesMax = 0
        configuration.core.strategy = setting.strategy
        configuration.core.unservableGrace = nil
        configuration.core.dropsPerTurnMax = world.random.element(of: [3, Limits.dropsPerTurnMax])
        configuration.core.sentValueBytesMax = world.random.element(of: [20_000, 1 << 20])
        (configuration.functionsRemovedMin, configuration.requirementsKeptMin) = (1, 0)
        configuration.workerLease = setting.workerLease
        configuration.resultsRetention = ObjectSetting.resultsRetention
        // Each entry is a commit then, so a crash can separate any two.
        if setting.isDurable, world.random.happens(500) { configuration.commitBytes = 0 }
        var sessions = AcceptorConfiguration(addresses: [], epoch: Epoch(1))
        sessions.heartbeat = ObjectWorld.never
        sessions.policy.heartbeat = ObjectWorld.never
        (sessions.clientLease, sessions.workerLease) = (ObjectWorld.never * 5, ObjectWorld.never * 5)
        sessions.clientLeaseMax = sessions.clientLease
        if setting.hasShortWindow { sessions.policy.unacknowledgedFramesMax = 3 }
        do {
            let acceptor = try Acceptor(sessions, over: lines, isLocal: false)
            let state: any CommitStore = if let durable = world.state { durable } else { MemoryStore() }
            loop = try SchedulerLoop(configuration, acceptor: acceptor, store: state, now: world.now)
        } catch {
            preconditionFailure("the simulated scheduler cannot be made: \(error)")
        }
        loop.use(store.local)
        loop.observer = world.auditor
        store.disk.onResult = { [unowned self] in
            store.local.noteInput()
            wake(at: self.world.now)
        }
    }

    /// Reads the state, and leads before any peer is back.
    func takeOver() {
        while !loop.isLeader, world.violation == nil {
            for task in world.auditor.ordered {
                if let handle = loop.core.task(task.id) { world.auditor.byHandle[handle] = task }
            }
            turn()
        }
    }

    func crash() {
        planned = .distantFuture
        store.disk.heal()
        store.disk.onResult = {}
    }

    func arrive(_ bytes: [UInt8], _ attachments: [MessagePart], over line: Line) {
        lines.inbox.append((bytes, attachments, line.number))
        // Frames that arrive meanwhile share the turn.
        wake(at: world.now + world.linkDelay())
    }

    func drain(_ worker: SessionID) {
        guard loop.core.worker(worker) != nil else { return }
        loop.drain(worker: worker)
        wake(at: world.now)
    }

    func wake(at instant: Instant) {
        guard instant < planned else { return }
        planned = instant
        world.plan(at: instant) { [self] in if planned == instant { turn() } }
    }

    private func turn() {
        planned = .distantFuture
        world.auditor.turn += 1
        let limit = world.setting.lineageBytesMax
        world.auditor.isLineageFull = loop.core.storedValueCounts.lineageBytes > limit || limit == 0
        loop.turn(at: world.now)
        world.expect(loop.failure == nil, loop.failure ?? "")
        _ = sendFrames()
        if loop.wakeUp > world.now, world.random.happens(200) {
            // Acknowledgements cause turns that would make up for a missing wake-up.
            let retractions = world.auditor.retractions
            loop.turn(at: world.now)
            // Each turn may steal more, and the objects of a stolen attempt are no longer fetched.
            world.expect(
                sendFrames() == 0 || world.auditor.retractions > retractions,
                "the scheduler had more to do, and did not ask for a turn")
        }
        // Durable sessions may exceed it with the attempts that were sent before it was reached.
        let (lineage, mayExceed) = (
            loop.core.storedValueCounts.lineageBytes, world.setting.isDurable && limit > 0
        )
        world.expect(
            lineage <= limit || mayExceed, "the lineage takes \(lineage) bytes, and may take \(limit)")
        if loop.isLeader, world.auditor.turn % 8 == 0 { checkInvariants() }
        wake(at: max(loop.wakeUp, world.now + .microseconds(1)))
    }

    func checkInvariants() {
        if let broken = loop.core.checkInvariants() {
            world.expect(false, "the core's invariants: \(broken)")
        }
    }

    /// Returns the number of outcomes and of records for stores. Placement may always try something more.
    private func sendFrames() -> Int {
        defer { lines.outbox = [] }
        var count = 0
        for (bytes, attachments, peer) in lines.outbox {
            let line = world.lines[Int(peer) - 1]
            let message = Message(copying: bytes)
            world.attempt {
                if bytes.first == 0 {
                    let handshake = try message.withBytes { try Handshake(decoding: $0) }
                    if handshake.kind == .welcome { line.welcome = handshake.fields }
                    return handshake.kind == .welcome ? line.deliver([], number: nil) : line.refuse()
                }
                let header = try message.withBytes { try FrameHeader(decoding: $0) }
                guard header.kind == .data else { return }
                let frame = ReceivedFrame(header: header, frame: message.copied(), attachments: attachments)
                let records = try LineRecord.all(in: frame)
                for record in records { try world.auditor.schedulerSends(record, to: line.session) }
                line.deliver(records, number: header.number)
                count += records.count { $0.record.type == .store || $0.record.type == .outcome }
            }
        }
        return count
    }

    func checkEmpty() {
        let status = loop.core.status()
        let counts = [
            ("tasks", Int(status.waiting + status.ready + status.held + status.kept)),
            ("payloads", loop.tasksKept), ("bytes of arguments", loop.argumentBytes),
            ("objects", loop.objectCounts.objects), ("tasks with objects", loop.objectCounts.tasks),
            ("bytes that were put", loop.objectCounts.lastingPutBytes),
            ("held values", Int(loop.core.heldValueCounts.values)),
            ("stored values", loop.core.storedValueCounts.count),
            ("bytes of lineage", loop.core.storedValueCounts.lineageBytes),
        ]
        for (name, count) in counts { world.expect(count == 0, "the scheduler ends with \(count) \(name)") }
        store.checkEmpty()
    }
}
