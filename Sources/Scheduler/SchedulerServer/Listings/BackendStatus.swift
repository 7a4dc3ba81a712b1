import SchedulerCore

/// One backend, as its metrics, the view `backends` and `isthmus backends` show it.
package struct BackendStatus: Sendable {
    package let name: String
    package let workers, slots, running: Int
    /// The attempts that have ended there, and those that the backend has lost.
    package let tasks, failures: UInt64
    /// How much longer a task takes there than its function runs; 0 if this was not measured yet.
    package let overheadUs: UInt64
    /// Whether the engine has no worker, or rests after failures. Nil for the cluster's own workers.
    package let isAway: Bool?
    private let circuit: BackendSnapshot.State

    init(_ snapshot: BackendSnapshot, names: BackendTable) {
        name = names.name(snapshot.backend)
        (workers, slots, running) = (snapshot.workers, snapshot.slots, snapshot.running)
        (tasks, failures) = (snapshot.ended, snapshot.failures)
        overheadUs = UInt64(snapshot.overheadMicroseconds)
        isAway = snapshot.backend == 0 ? nil : snapshot.awaySince != nil
        circuit = snapshot.state
    }

    /// A backend that is recovering gets only a few tasks at first, and a paused one gets none for some time.
    package var state: String {
        switch circuit {
        case _ where workers == 0: "away"
        case .closed: "ready"
        case .halfOpen: "recovering"
        case .open: "paused"
        }
    }

    /// The values of its metrics, by their names without `isthmus_backend_`.
    var figures: [(name: String, value: Double)] {
        [
            ("workers", Double(workers)), ("slots", Double(slots)), ("running", Double(running)),
            ("state", Double(circuit.rawValue)), ("tasks_total", Double(tasks)),
            ("failures_total", Double(failures)), ("overhead_seconds", Double(overheadUs) / 1e6),
        ]
    }

    /// Reads the metrics back, because the call `Status` has backends in no other form.
    package init(name: String, figures: [String: Double]) {
        func figure(_ name: String) -> Double { max(0, figures[name] ?? 0) }
        self.name = name
        (workers, slots, running) = (Int(figure("workers")), Int(figure("slots")), Int(figure("running")))
        (tasks, failures) = (UInt64(figure("tasks_total")), UInt64(figure("failures_total")))
        overheadUs = UInt64(figure("overhead_seconds") * 1e6)
        isAway = figures["away"].map { $0 != 0 }
        circuit = UInt8(exactly: figure("state")).flatMap(BackendSnapshot.State.init) ?? .open
    }
}
