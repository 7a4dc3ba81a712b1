import CacheCore
import Services
import TaskModel
import Wire

extension Limits {
    /// How long entries that nobody uses keep the autoscaler's last worker, which costs money.
    fileprivate static let cacheIdleTime = Interval.seconds(600)
    /// Clients that find no worker ask many times a second, and the autoscaler looks once a second.
    fileprivate static let cacheWantTime = Interval.seconds(2)
}

/// What the autoscaler has to know: whether the caches need a worker.
struct CacheDemand {
    /// When a client last found no worker.
    var refusedAt: Instant?
    private var figures = CacheFigures()
    private var usedAt = Instant.origin

    /// The answer to `list_demand`.
    mutating func describe(_ master: CacheMaster, now: Instant) -> NeutralValue {
        var total = CacheFigures()
        for map in master.maps { total.add(master.figures(of: map.id)) }
        if total != figures { (figures, usedAt) = (total, now) }
        let isWanted = refusedAt.map { now < $0 + Limits.cacheWantTime } ?? false
        let isKept = total.entries > 0 && now < usedAt + Limits.cacheIdleTime
        return .array([NeutralValue(pairs: ["wanted": .bool(isWanted), "kept": .bool(isKept)])])
    }
}
