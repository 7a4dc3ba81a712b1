import Isthmus

/// Functions that use queues, locks and counters from inside their tasks.
func registerServiceFunctions(in registry: inout TaskRegistry) {
    @Sendable func client() async throws -> Client {
        guard let context = TaskContext.current else { throw Oops(description: "not in a task") }
        return try await context.client
    }
    registry.register("reportHalf") { () async throws -> Bool in
        try await TaskContext.current?.reportProgress(1, of: 2, message: "half") ?? false
    }
    // Neither its put nor its acknowledgement is awaited.
    registry.register("relay") { (from: String, to: String) async throws -> Int in
        let message = try await client().queue(from, of: Int.self).get()
        try await client().queue(to).put(message.value + 1)
        message.ack()
        return message.value
    }
    registry.register("submitRelays") { (count: Int) async throws -> Int in
        for _ in 0..<count { _ = try await client().submit(.swift("relay"), "go", "done", as: Int.self) }
        return count
    }
    registry.register("put") { (queue: String, value: Int) async throws -> Int in
        try await client().queue(queue).put(value, whenFull: .fail)
        return value
    }
    registry.register("keepLock") { (name: String) async throws -> Int in
        try await client().lock(name).acquire().token
    }
    registry.register("doubleInCache") { (cache: ClusterCache<[Double]>, key: String) async throws -> Int in
        try await cache.put(key, cache.get(key)?.map { 2 * $0 } ?? [])
        return try await cache.increment("doublings")
    }
    registry.register("count") { (name: String) async throws -> Int in
        try await client().counter(name).add()
    }
}
