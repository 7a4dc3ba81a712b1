import CacheCore
import CacheWire
import Posix
import TaskModel

extension Limits {
    /// Beyond this, messages for a peer that does not read are dropped. The core sends them again.
    static let cacheBacklogBytesMax = 64 << 20
    /// How long a node that was not found on this machine is not looked for again.
    fileprivate static let cacheDialPause = Interval.seconds(10)
}

/// A node's connections on its own machine: those that clients and other nodes have made, and one to each
/// neighbouring node. Each is named by its token in the loop's poller.
final class Lines {
    /// The lower tokens are the loop's.
    private var lastToken: UInt64 = 15
    private var lines: [UInt64: (line: CacheLine, peer: NodeID?)] = [:]
    private var neighbours: [NodeID: UInt64] = [:]
    private var strangers: [NodeID: Instant] = [:]
    private var unflushed: [UInt64] = []
    private var buffer = [UInt8](repeating: 0, count: Limits.socketReadBytesMax)
    private let dialsNeighbours: Bool

    init(dialsNeighbours: Bool) { self.dialsNeighbours = dialsNeighbours }

    @discardableResult func add(_ line: CacheLine, _ poller: borrowing Poller) throws -> UInt64 {
        lastToken += 1
        try poller.watch(line.socket.rawValue, token: lastToken)
        lines[lastToken] = (line, nil)
        return lastToken
    }

    /// Nil if the node is not on this machine.
    func line(to node: NodeID, _ poller: borrowing Poller, now: Instant) -> UInt64? {
        if let token = neighbours[node] { return token }
        guard dialsNeighbours, now >= strangers[node] ?? .origin else { return nil }
        guard let token = try? add(CacheLine(to: node), poller) else {
            strangers[node] = now + Limits.cacheDialPause
            return nil
        }
        neighbours[node] = token
        lines[token]?.peer = node
        return token
    }

    func meet(_ nodes: Set<NodeID>) { strangers = strangers.filter { nodes.contains($0.key) } }

    /// - Returns: what has arrived, and the peer if it is in the middle of a long message.
    func read(_ token: UInt64, _ poller: borrowing Poller) -> (messages: [LineMessage], busyPeer: NodeID?) {
        guard let (line, peer) = lines[token] else { return ([], nil) }
        if !line.output.isEmpty { unflushed.append(token) }
        var arrived: [EncodedMessage] = []
        let isOpen = (try? line.read(with: &buffer, into: &arrived)) != nil
        let messages = arrived.compactMap(LineMessage.init)
        if !isOpen || messages.count < arrived.count {
            close(token, poller)
        } else if peer == nil, case .peer(_, let sender)? = messages.first {
            lines[token]?.peer = sender
        }
        return (messages, line.isInsideMessage ? peer : nil)
    }

    func send(_ message: EncodedMessage, over token: UInt64) {
        guard let line = lines[token]?.line, line.output.backlog < Limits.cacheBacklogBytesMax else { return }
        if line.output.isEmpty { unflushed.append(token) }
        line.output.append(message)
    }

    func flush(_ poller: borrowing Poller, progressed: (NodeID) -> Void) {
        for token in unflushed {
            guard let (line, peer) = lines[token] else { continue }
            do {
                if try line.flush(poller, token: token), let peer { progressed(peer) }
            } catch {
                close(token, poller)
            }
        }
        unflushed.removeAll(keepingCapacity: true)
    }

    private func close(_ token: UInt64, _ poller: borrowing Poller) {
        guard let (line, peer) = lines.removeValue(forKey: token) else { return }
        // This only fails for a descriptor that is not watched.
        try? poller.unwatch(line.socket.rawValue)
        if let peer, neighbours[peer] == token { neighbours[peer] = nil }
    }
}
