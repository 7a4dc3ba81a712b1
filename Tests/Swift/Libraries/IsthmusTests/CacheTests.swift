import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct CacheTests {
    private struct Price: Codable, Equatable {
        var cents: Int
        var tags: [String]
    }

    private func code(of body: () async throws -> Void) async -> ServiceError.Code? {
        await #expect(throws: ServiceError.self) { try await body() }?.code
    }

    @Test(arguments: [CacheConsistency.strong, .sequential, .weak, .eventual])
    func `Values are kept by key`(level: CacheConsistency) async throws {
        let client = try await SharedCluster.client
        let cache = try await client.cache(uniqueName(), of: Price.self, consistency: level, replicas: .all)
        for cents in 0..<5 {
            try await cache.put("tea", Price(cents: cents, tags: ["green"]))
            for _ in 0..<3 { #expect(try await cache.get("tea") == Price(cents: cents, tags: ["green"])) }
        }
        let many = Dictionary(
            uniqueKeysWithValues: (0..<1_200).map { ("k\($0)", Price(cents: $0, tags: [])) })
        try await cache.put(many)
        #expect(try await cache.get(Array(many.keys) + ["none"]) == many)
        #expect(try await cache.keys(prefix: "k119") == ["k119"] + (0..<10).map { "k119\($0)" })
        #expect(try await cache.delete(["k1", "k2", "none"]) == 2)
        #expect(try await cache.delete("tea"))
        #expect(try await cache.get("tea") == nil)
        #expect(try await cache.contains("k3"))
        #expect(try await cache.count() == 1_198)
        try await cache.clear()
        #expect(try await cache.keys().isEmpty)
        try await cache.destroy()
    }

    @Test(arguments: [3, 2_000_000]) func `The time left is read and renewed`(size: Int) async throws {
        let cache = try await SharedCluster.client.cache(uniqueName(), of: String.self)
        #expect(try await cache.ttl("a") == .zero)
        #expect(try await !cache.touch("a", ttl: .seconds(60)))
        let value = String(repeating: "v", count: size)
        try await cache.put("a", value, ttl: .seconds(1_000))
        let first = try #require(try await cache.ttl("a"))
        #expect(first > .seconds(500) && first <= .seconds(1_000))
        #expect(try await cache.touch("a", ttl: .seconds(3_600)))
        #expect(try #require(try await cache.ttl("a")) > .seconds(3_000))
        #expect(try await cache.touch("a", ttl: nil))
        #expect(try await cache.ttl("a") == nil)
        #expect(try await cache.get("a") == value)
        try await cache.destroy()
    }

    @Test func `An eventual cache renews the time left`() async throws {
        let cache = try await SharedCluster.client.cache(uniqueName(), of: Int.self, consistency: .eventual)
        #expect(try await !cache.touch("a", ttl: .seconds(60)))
        try await cache.put("a", 7, ttl: .seconds(1_000))
        #expect(try await cache.touch("a", ttl: nil))
        #expect(try await cache.ttl("a") == nil)
        #expect(try await cache.get("a") == 7)
        try await cache.destroy()
    }

    @Test func `Changes in one step lose nothing, and one caller computes`() async throws {
        let cache = try await SharedCluster.client.cache(uniqueName(), of: Int.self)
        try await withThrowingDiscardingTaskGroup { group in
            for _ in 0..<20 {
                group.addTask {
                    try await cache.increment("count", by: 2)
                    var old = try await cache.get("swapped")
                    while try await !cache.compareAndSet("swapped", expected: old, (old ?? 0) + 1) {
                        old = try await cache.get("swapped")
                    }
                    let computed = try await cache.getOrCompute("once") { try await cache.increment("runs") }
                    #expect(computed == 1)
                }
            }
        }
        #expect(
            try await cache.get(["count", "swapped", "runs"]) == ["count": 40, "swapped": 20, "runs": 1])
    }

    @Test func `A computed value does not undo a write that was confirmed meanwhile`() async throws {
        let cache = try await SharedCluster.client.cache(uniqueName(), of: Int.self)
        let writes: [(left: Int?, write: () async throws -> Void)] = [
            (12, { try await cache.put("k", 12) }),
            (1, { try await cache.increment("k") }),
            (nil, { try await cache.delete("k") }),
            (nil, { try await cache.clear() }),
            (nil, { try await cache.destroy() }),
            (10, { try await cache.put("another", 12) }),
        ]
        for (left, write) in writes {
            let computed = try await cache.getOrCompute("k") {
                try await write()
                return 10
            }
            #expect(computed == 10)
            #expect(try await cache.get("k") == left)
            try await cache.delete("k")
        }
    }

    @Test func `A computation that asks for its own key fails`() async throws {
        let cache = try await SharedCluster.client.cache(uniqueName(), of: Int.self)
        let error = await #expect(throws: ServiceError.self) {
            try await cache.getOrCompute("a") { try await cache.getOrCompute("a") { 1 } }
        }
        #expect(error?.code == .invalid)
        #expect(try await cache.getOrCompute("a") { try await cache.getOrCompute("b") { 2 } } == 2)
    }

    @Test func `A handle is an argument, and Python reads what Swift wrote`() async throws {
        let client = try await SharedCluster.client
        let cache = try await client.cache(uniqueName(), of: [Double].self)
        try await cache.put("large", Array(repeating: 1.5, count: 300_000), ttl: .seconds(600))
        #expect(try await cache.get("large")?.first == 1.5)
        #expect(try await client.submit(.swift("doubleInCache"), cache, "large", as: Int.self).value == 1)
        #expect(try await cache.get("large")?.last == 3)
        let sum = TaskFunction.python(
            source:
                "import isthmus\ndef f(name):\n    return sum(isthmus.current().cache(name)['large'])\n",
            name: "f")
        #expect(try await client.submit(sum, cache, as: Double.self).value == 900_000)
    }

    @Test func `What a cache cannot do is refused`() async throws {
        let (client, name) = (try await SharedCluster.client, uniqueName())
        let cache = try await client.cache(name, of: String.self, consistency: .eventual, maxBytes: 20_000)
        #expect(await code { try await cache.increment("n") } == .unsupported)
        #expect(await code { _ = try await cache.compareAndSet("n", expected: nil, "") } == .unsupported)
        #expect(await code { try await cache.put("n", String(repeating: "x", count: 20_000)) } == .tooLarge)
        #expect(await code { try await cache.put(String(repeating: "x", count: 1_025), "") } == .invalid)
        #expect(await code { try await cache.put("n", "", ttl: .zero) } == .invalid)
        #expect(await code { _ = try await client.cache(name, of: Int.self, consistency: .weak) } == .invalid)
        try await cache.put("n", "text")
        #expect(await code { _ = try await client.cache(name, of: Int.self).get("n") } == .invalid)
    }
}
