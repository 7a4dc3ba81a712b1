import CacheCore
import Services
import TaskModel
import Wire

extension Limits {
    fileprivate static let cacheBytesDefault = 1 << 30
    fileprivate static let cacheReplicasDefault = 2
    fileprivate static let cacheStalenessDefault = Interval.seconds(1)
    fileprivate static let cacheStalenessMax = Interval.seconds(86_400)
    /// Less would not hold one small entry for each shard.
    fileprivate static let cacheBytesMin: Int64 = 16 << 10
    /// The nodes that a client is told to try. Each attempt is one system call.
    fileprivate static let cacheNodesOffered = 8
}

/// A call of `open`. A setting that it leaves out stays as it is.
struct Opening {
    let call: Call
    private let consistency: Consistency?
    private let replicas: Int64?
    private let bytesMax: Int64?
    private let staleness: Int64?
    /// Whether the settings only count if the cache does not exist.
    private let isAgain: Bool
    private let host: String
    private let node: NodeID

    init(_ call: Call) throws(ServiceFailure) {
        let arguments = try call.arguments(
            "consistency", "replicas", "max_bytes", "max_staleness_us", "again", "host", "node")
        self.call = call
        consistency = try arguments.choice("consistency", of: Consistency.self)
        replicas = try arguments.number("replicas", in: 0...Int64(Limits.workersMax))
        bytesMax = try arguments.number("max_bytes", in: Limits.cacheBytesMin...Int64.max)
        staleness = try arguments.number(
            "max_staleness_us", in: 0...Limits.cacheStalenessMax.nanoseconds / 1_000)
        isAgain = try arguments.flag("again") ?? false
        (host, node) = (
            try arguments.text("host") ?? "", NodeID(try arguments.number("node", in: 0...Int64.max) ?? 0)
        )
    }

    /// The map of the cache after this call.
    func map(_ old: CacheMap?, others: Int, newID: () -> CacheID) throws(ServiceFailure) -> CacheMap {
        let level = old?.settings.consistency ?? consistency ?? .strong
        if let consistency, consistency != level {
            throw ServiceFailure(
                .invalid,
                "the cache \(call.name) has the consistency \(level), not \(consistency); use another "
                    + "name, or destroy it first")
        }
        if let old, isAgain { return old }
        if staleness != nil, level != .weak {
            throw ServiceFailure(.invalid, "max_staleness is for weak caches, and \(call.name) is \(level)")
        }
        guard old != nil || others < Limits.cachesMax else {
            throw ServiceFailure(.limit, "a cluster has at most \(Limits.cachesMax) caches; destroy one")
        }
        var settings =
            old?.settings
            ?? CacheSettings(
                level, replicas: level == .eventual ? 0 : Limits.cacheReplicasDefault,
                bytesMax: Limits.cacheBytesDefault, staleness: Limits.cacheStalenessDefault)
        if let replicas { settings.replicas = Int(replicas) }
        if let bytesMax { settings.bytesMax = Int(bytesMax) }
        if let staleness { settings.staleness = .microseconds(staleness) }
        guard var map = old else { return CacheMap(id: newID(), name: call.name, settings: settings) }
        if settings != map.settings { (map.settings, map.version) = (settings, map.version + 1) }
        return map
    }

    /// Names the caller's own node first, then others on its machine.
    func reply(_ map: CacheMap, nodes: [(node: Peer, isDraining: Bool)]) -> NeutralValue {
        let own = nodes.filter { $0.node.id == node }
        let near = nodes.filter { $0.node.host == host && !$0.isDraining }.prefix(Limits.cacheNodesOffered)
        return NeutralValue(pairs: [
            "id": .int(Int64(map.id)), "version": .int(Int64(map.version)),
            "consistency": .string(map.settings.consistency.rawValue),
            "replicas": NeutralValue(map.settings.replicas), "max_bytes": NeutralValue(map.settings.bytesMax),
            "max_staleness_us": map.settings.shownStaleness,
            "nodes": .array((own + near).map { .int(Int64(clamping: $0.node.id)) }),
        ])
    }
}

extension CacheSettings {
    fileprivate var shownStaleness: NeutralValue {
        consistency == .weak ? .int(staleness.nanoseconds / 1_000) : .null
    }
}

extension CacheMap {
    /// Its element in the answer to `list`.
    func row(_ figures: CacheFigures, nodes: [Peer]) -> NeutralValue {
        let connected = Set(nodes.map(\.id))
        let wanted = max(1, settings.replicas == 0 ? nodes.count : min(settings.replicas, nodes.count))
        let live = shards.map { $0.members.count(where: connected.contains) }
        func number(_ value: UInt64) -> NeutralValue { .int(Int64(clamping: value)) }
        return NeutralValue(pairs: [
            "name": .string(name), "consistency": .string(settings.consistency.rawValue),
            "replicas": NeutralValue(settings.replicas), "max_bytes": NeutralValue(settings.bytesMax),
            "max_staleness_us": settings.shownStaleness, "entries": number(figures.entries),
            "bytes": number(figures.bytes), "replicated_bytes": number(figures.heldBytes),
            "hits": number(figures.hits), "misses": number(figures.misses),
            "evictions": number(figures.evictions),
            "shards": NeutralValue(shards.count), "fewest_replicas": NeutralValue(live.min() ?? 0),
            "degraded_shards": NeutralValue(live.count { $0 < wanted }),
            "moving_shards": NeutralValue(shards.count { !$0.learners.isEmpty || $0.successor != 0 }),
            "lost_shards": number(losses), "workers": NeutralValue(nodes.count),
        ])
    }
}
