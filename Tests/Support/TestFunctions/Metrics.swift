import CoreMetrics
import Isthmus

/// Functions that record metrics without having bootstrapped a backend.
func registerMetricFunctions(in registry: inout TaskRegistry) {
    registry.register("measure") { (rows: Int) async throws -> Int in
        guard rows >= 0 else { throw Oops(description: "no rows") }
        Counter(label: "calls.total", dimensions: [("in.language", "swift")]).increment()
        Recorder(label: "rows").record(rows)
        CoreMetrics.Timer(label: "parse_seconds").recordMilliseconds(250)
        Gauge(label: "level").record(7)
        Meter(label: "balance").decrement(by: 2.0)
        return rows
    }
    registry.register("recordLoss") { (loss: Double) async -> Bool in
        Recorder(label: "swift_loss").record(loss)
        return true
    }
    registry.register("countEach") { (name: String, label: String, count: Int) async -> Int in
        for value in 0..<count { Counter(label: name, dimensions: [(label, "\(value)")]).increment() }
        return count
    }
}

/// A client that records before it connects, from many tasks, and just before it ends.
func recordMetrics(at address: String) async throws {
    MetricsSystem.bootstrap(ClusterMetrics.factory)
    let steps = Counter(label: "steps_total")
    steps.increment()
    let client = try await Client(connecting: address)
    do {
        for try await _ in client.map(.python("math:sqrt"), over: [-1.0], as: Double.self) {}
    } catch {
        print(error)
    }
    await withTaskGroup(of: Void.self) { group in
        for _ in 0..<4 { group.addTask { for _ in 0..<1_000 { steps.increment() } } }
    }
    await client.shutdown()
}
