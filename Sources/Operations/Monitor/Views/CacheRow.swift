import MetricStore
import Wire

/// A cache, as its service lists it.
struct CacheRow: Encodable, Sendable {
    let name, consistency: String
    let replicas, maxBytes, entries, sizeBytes, replicatedBytes, hits, misses, evictions: Int64
    let shards, fewestReplicas, degradedShards, movingShards, lostShards: Int64

    init(_ row: NeutralValue) {
        func number(_ key: String) -> Int64 { if case .int(let number)? = row[key] { number } else { 0 } }
        (name, consistency) = (row["name"]?.string ?? "", row["consistency"]?.string ?? "")
        (replicas, maxBytes, entries) = (number("replicas"), number("max_bytes"), number("entries"))
        (sizeBytes, replicatedBytes) = (number("bytes"), number("replicated_bytes"))
        (hits, misses, evictions) = (number("hits"), number("misses"), number("evictions"))
        (shards, fewestReplicas) = (number("shards"), number("fewest_replicas"))
        (degradedShards, movingShards) = (number("degraded_shards"), number("moving_shards"))
        lostShards = number("lost_shards")
    }

    var metrics: [Metric] {
        let labels = ["cache": name]
        return [
            .gauge("isthmus_cache_entries", entries, labels),
            .gauge("isthmus_cache_bytes", sizeBytes, labels),
            .gauge("isthmus_cache_degraded_shards", degradedShards, labels),
            Metric("isthmus_cache_hits_total", labels, .counter(Double(hits))),
            Metric("isthmus_cache_misses_total", labels, .counter(Double(misses))),
            Metric("isthmus_cache_evictions_total", labels, .counter(Double(evictions))),
            Metric("isthmus_cache_lost_shards_total", labels, .counter(Double(lostShards))),
        ]
    }
}
