import CacheCore
import CacheWire
import Logging
import Posix
import SessionTransport
import TaskModel

extension Limits {
    /// How long a restart of the executors waits for the cache. It is more than a read lease lasts, and less
    /// than the scheduler waits for a worker.
    fileprivate static let cacheTokenTimeout = Interval.seconds(2)
}

/// From the worker's loop.
enum NodeCommand: Sendable {
    case note([UInt8])
    /// Makes clients forget the results of cached tasks that they keep, and then calls the closure.
    case removeToken(then: @Sendable () -> Void)
    case drain
    case stop
}

/// The thread of a node. In each turn it reads its lines, its pipes and the notes of the service, lets the
/// core decide, and writes. It is not the worker's thread, so copying a shard never delays a task.
final class NodeLoop {
    private enum Token {
        static let commands: UInt64 = 0
        static let listener: UInt64 = 1
        static let pipes: UInt64 = 2
    }

    private let id: NodeID
    private var core: CacheNode
    private var poller: Poller
    private let listener: UnixListener
    private var listensAgainAt = Instant.distantFuture
    private let counters: SharedCounters
    private let lines: Lines
    private let pipes: Pipes
    private let relay: RelayDesk
    private let commands: Mailbox<NodeCommand>
    private let tell: (ServiceNote) -> Void
    private var actions: [NodeAction] = []
    /// The closures of `removeToken`, by the ids of their requests.
    private var removals: [UInt64: @Sendable () -> Void] = [:]
    private var now = MonotonicClock.now
    private var timeOfDay = WallClock.sinceUnixEpoch

    /// - Parameter port: where other machines can reach this one.
    init(
        _ description: Peer, port: NodePort?, usesNeighbours: Bool, commands: Mailbox<NodeCommand>,
        logger: Logger, tell: @escaping (ServiceNote) -> Void
    ) throws {
        let pipes = Pipes(of: description.id, port: port, logger: logger, tell: tell)
        let lines = Lines(dialsNeighbours: usesNeighbours)
        let listener = try UnixListener(
            abstractName: CacheLine.socketName(of: description.id), backlog: Int32(Limits.connectionBacklog))
        let counters = try SharedCounters(count: Limits.cacheCounters)
        let poller = try Poller()
        try poller.watch(commands.pollDescriptor, token: Token.commands)
        try poller.watch(listener.rawValue, token: Token.listener)
        if let descriptor = pipes.descriptor { try poller.watch(descriptor, token: Token.pipes) }
        var description = description
        description.contact = pipes.contact
        (id, core, relay) = (description.id, CacheNode(description), RelayDesk(tell: tell))
        (self.pipes, self.lines, self.counters, self.commands, self.tell) = (
            pipes, lines, counters, commands, tell
        )
        self.poller = poller
        self.listener = listener
    }

    var mayStop: Bool { core.mayStop }

    /// Empty if it has no port.
    var address: String { String(pipes.contact.prefix { $0 != " " }) }

    /// Returns false when it is time to stop.
    func turn() throws -> Bool {
        let wakeUp = min(core.wakeUp, pipes.wakeUp, listensAgainAt)
        let ready = try poller.wait(until: wakeUp, now: MonotonicClock.now)
        (now, timeOfDay) = (MonotonicClock.now, WallClock.sinceUnixEpoch)
        for event in ready {
            switch event.token {
            case Token.commands: guard takeCommands() else { return false }
            case Token.listener: try accept()
            case Token.pipes: pipes.hasInput = true
            default: read(line: event.token)
            }
        }
        pipes.receive(now: now, take)
        if now >= listensAgainAt {
            listensAgainAt = .distantFuture
            try poller.watch(listener.rawValue, token: Token.listener)
        }
        core.decide(now: MonotonicClock.now, into: &actions)
        for action in actions { perform(action) }
        actions.removeAll(keepingCapacity: true)
        lines.flush(poller) { absorb(.linkProgressed($0)) }
        pipes.flush(now: now)
        return true
    }

    /// The time is read after the input, or a request that arrived during a pause of this process would be
    /// answered under a lease that has ended.
    private func absorb(_ event: NodeEvent) {
        core.absorb(event, now: MonotonicClock.now, timeOfDay: timeOfDay)
    }

    private func takeCommands() -> Bool {
        var taken: [NodeCommand] = []
        commands.takeAll(into: &taken)
        for command in taken {
            switch command {
            case .stop: return false
            case .drain: absorb(.drainRequested)
            case .removeToken(let done): removeToken(then: done)
            case .note(let bytes):
                switch ServiceNote(bytes) {
                case .grant(let grant): absorb(.granted(grant))
                case .piece(let piece, _): pipes.takeRelayed(piece, now: now, take)
                case .step(let step, let call):
                    if let (request, caller) = relay.take(step, call: call, now: now) {
                        absorb(.requested(request, by: caller))
                    }
                case .wake: absorb(.masterChanged)
                case .renewal, nil: continue
                }
            }
        }
        return true
    }

    private func removeToken(then done: @escaping @Sendable () -> Void) {
        guard let cache = core.id(ofCache: CachedTasks.cacheName) else { return done() }
        let token = Item(CacheKey(Array(CachedTasks.token.utf8)))
        var request = CacheRequest(
            cache: cache, client: randomUInt64(), sequence: 1, verb: .delete, items: [token])
        request.timeout = Limits.cacheTokenTimeout
        removals[request.client] = done
        absorb(.requested(request, by: Token.commands))
    }

    private func accept() throws {
        do {
            while let socket = try listener.accept() {
                // It is another user's, or has hung up already.
                guard let line = try? CacheLine(accepted: socket, counters: counters) else { continue }
                try lines.add(line, poller)
            }
        } catch {
            // Without a descriptor to spare, the listener would stay readable.
            try poller.unwatch(listener.rawValue)
            listensAgainAt = now + Limits.listenPause
        }
    }

    private func read(line token: UInt64) {
        let (messages, busyPeer) = lines.read(token, poller)
        if let busyPeer { absorb(.linkProgressed(busyPeer)) }
        for message in messages {
            switch message {
            case .request(let request): absorb(.requested(request, by: token))
            case .peer(let message, let sender): absorb(.received(message, from: sender))
            case .reply: continue
            }
        }
    }

    private func take(_ input: Pipes.Input, from node: NodeID) {
        switch input {
        case .progress: absorb(.linkProgressed(node))
        case .message(let message): absorb(.received(message, from: node))
        }
    }

    private func perform(_ action: NodeAction) {
        switch action {
        case .increment(let range):
            for counter in range { counters[counter] &+= 1 }
        case .reply(let reply, Token.commands): removals.removeValue(forKey: reply.client)?()
        case .reply(let reply, let caller):
            let message = LineMessage.reply(reply).encoded
            if !relay.reply(message, to: caller, now: now) { lines.send(message, over: caller) }
        case .send(let message, let node):
            let encoded = LineMessage.peer(message, from: id).encoded
            if let token = lines.line(to: node, poller, now: now) {
                lines.send(encoded, over: token)
            } else {
                pipes.send(encoded, to: node, now: now)
            }
        case .renew(let renewal):
            tell(.renewal(renewal))
            relay.dropAbandoned(now: now)
        case .meet(let peers):
            pipes.meet(peers, now: now)
            lines.meet(Set(peers.map(\.id)))
        }
    }
}
