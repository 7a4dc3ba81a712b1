// What the service in the scheduler and a node tell each other over the worker's session.

package import CacheCore
import TaskModel

package enum ServiceNote: Sendable {
    /// To a worker: start the node, and renew.
    case wake
    case renewal(Renewal)
    case grant(Grant)
    /// A piece of a pipe between two nodes that have no direct connection, with its receiver.
    case piece([UInt8], node: NodeID)
    /// A step of a client that cannot reach a node, and the node's answer with the same number.
    case step([UInt8], call: UInt64)

    /// The name of the service.
    package static let service = "caches"

    /// Nil if it is malformed.
    package init?(_ bytes: [UInt8]) {
        var reader = MessageReader(EncodedMessage(bytes))
        switch reader.byte() {
        case 1: self = .wake
        case 2: self = .renewal(reader.renewal())
        case 3: self = .grant(reader.grant())
        case 4:
            let node = reader.number()
            self = .piece(reader.rest(), node: node)
        case 5:
            let call = reader.number()
            self = .step(reader.rest(), call: call)
        default: return nil
        }
        guard reader.isValid else { return nil }
    }

    package var bytes: [UInt8] {
        var writer: MessageWriter
        switch self {
        case .wake: writer = MessageWriter(kind: 1)
        case .renewal(let renewal):
            writer = MessageWriter(kind: 2)
            writer.renewal(renewal)
        case .grant(let grant):
            writer = MessageWriter(kind: 3)
            writer.grant(grant)
        case .piece(let bytes, let node):
            writer = MessageWriter(kind: 4)
            writer.number(node)
            writer.rest(bytes)
        case .step(let bytes, let call):
            writer = MessageWriter(kind: 5)
            writer.number(call)
            writer.rest(bytes)
        }
        return writer.message.bytes
    }
}

extension CacheMap {
    /// As it is sent, and as the scheduler stores it. A change needs a new version of the stored form.
    package var bytes: [UInt8] {
        var writer = MessageWriter(kind: Self.version)
        writer.map(self)
        return writer.message.bytes
    }

    package init?(_ bytes: [UInt8]) {
        var reader = MessageReader(EncodedMessage(bytes))
        guard reader.byte() == Self.version else { return nil }
        self = reader.map()
        guard reader.isValid else { return nil }
    }

    private static let version: UInt8 = 1
}

extension MessageWriter {
    private mutating func numbers(_ numbers: [UInt64]) { list(numbers) { $0.number($1) } }

    fileprivate mutating func map(_ map: CacheMap) {
        number(map.id)
        text(map.name)
        text(map.settings.consistency.rawValue)
        count(map.settings.replicas)
        signed(map.settings.bytesMax)
        time(map.settings.staleness)
        number(map.version)
        number(map.losses)
        list(map.shards) { writer, shard in
            for value in [shard.epoch, shard.term, shard.origin, shard.successor] { writer.number(value) }
            writer.numbers(shard.members)
            writer.numbers(shard.learners)
        }
    }

    private mutating func peer(_ peer: Peer) {
        number(peer.id)
        signed(peer.bytesMax)
        for value in [peer.name, peer.host, peer.zone, peer.contact] { text(value) }
    }

    fileprivate mutating func renewal(_ renewal: Renewal) {
        peer(renewal.node)
        time(renewal.sentAt)
        flag(renewal.isDraining)
        number(renewal.peersDigest)
        list(renewal.caches) { writer, cache in
            let figures = cache.figures
            for value in [
                cache.id, cache.version, figures.entries, figures.bytes, figures.heldBytes, figures.hits,
                figures.misses, figures.evictions, cache.oldestAge,
            ] {
                writer.number(value)
            }
            writer.list(cache.reports) { writer, report in
                writer.count(report.shard)
                writer.number(report.epoch)
                writer.flag(report.isReleased)
                writer.numbers(report.caughtUp)
            }
        }
    }

    fileprivate mutating func grant(_ grant: Grant) {
        time(grant.sentAt)
        number(grant.number)
        flag(grant.knowsDrain)
        flag(grant.hasNoHeir)
        numbers(grant.caches)
        numbers(grant.bytesElsewhere)
        numbers(grant.agesElsewhere)
        list(grant.maps) { $0.map($1) }
        list(grant.peers) { $0.peer($1) }
    }
}

extension MessageReader {
    private mutating func numbers() -> [UInt64] { list { $0.number() } }

    fileprivate mutating func map() -> CacheMap {
        let (id, name, level) = (number(), text(), Consistency(rawValue: text()))
        let settings = CacheSettings(
            require(level, or: .strong), replicas: count(), bytesMax: size(), staleness: interval())
        var map = CacheMap(id: id, name: name, settings: settings)
        (map.version, map.losses) = (number(), number())
        let shards = list { reader in
            var shard = ShardPlacement()
            (shard.epoch, shard.term, shard.origin) = (reader.number(), reader.number(), reader.number())
            (shard.successor, shard.members, shard.learners) = (
                reader.number(), reader.numbers(), reader.numbers()
            )
            return shard
        }
        map.shards = require(shards, or: []) { $0.count == map.shards.count }
        return map
    }

    private mutating func peer() -> Peer {
        var peer = Peer(id: number(), bytesMax: size())
        (peer.name, peer.host, peer.zone, peer.contact) = (text(), text(), text(), text())
        return peer
    }

    fileprivate mutating func renewal() -> Renewal {
        var renewal = Renewal(peer(), sentAt: instant())
        (renewal.isDraining, renewal.peersDigest) = (flag(), number())
        renewal.caches = list { reader in
            var cache = Renewal.Cache(id: reader.number(), version: reader.number())
            (cache.figures.entries, cache.figures.bytes) = (reader.number(), reader.number())
            (cache.figures.heldBytes, cache.figures.hits) = (reader.number(), reader.number())
            (cache.figures.misses, cache.figures.evictions) = (reader.number(), reader.number())
            cache.oldestAge = reader.number()
            cache.reports = reader.list { reader in
                var report = ShardReport(shard: reader.count(), epoch: reader.number())
                (report.isReleased, report.caughtUp) = (reader.flag(), reader.numbers())
                return report
            }
            return cache
        }
        return renewal
    }

    fileprivate mutating func grant() -> Grant {
        var grant = Grant(sentAt: instant(), number: number())
        (grant.knowsDrain, grant.hasNoHeir, grant.caches) = (flag(), flag(), numbers())
        grant.bytesElsewhere = numbers()
        grant.agesElsewhere = numbers()
        (grant.maps, grant.peers) = (list { $0.map() }, list { $0.peer() })
        return grant
    }
}
