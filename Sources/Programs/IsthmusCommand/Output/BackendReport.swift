internal import ControlAPI

/// A backend in the output of `--json`.
struct BackendReport: Encodable {
    enum State: String, Encodable {
        /// It gets tasks.
        case ready
        /// It has just joined, or has failed before, and gets only a few tasks at first.
        case recovering
        /// It has failed repeatedly and gets no tasks for some time.
        case paused
        /// None of its workers is connected.
        case away
    }

    let name: String
    let state: State
    let workers: UInt64
    let slots: UInt64
    let running: UInt64
    /// Tasks that have ended there.
    let tasks: UInt64
    /// The part of all ended tasks, from 0 to 1.
    let share: Double
    let failures: UInt64
    /// How much longer a task takes there than its function runs; nil if this was not measured yet.
    let overheadUs: UInt64?

    /// Reads the metrics `isthmus_backend_…{backend}` of a scheduler. The cluster's own workers come first.
    static func all(in metrics: [Isthmus_Control_V1_Metric]) -> [BackendReport] {
        let prefix = "isthmus_backend_"
        var found: [String: [String: Double]] = [:]
        for metric in metrics where metric.name.hasPrefix(prefix) {
            guard let backend = metric.labels["backend"] else { continue }
            found[backend, default: [:]][String(metric.name.dropFirst(prefix.count))] = metric.value
        }
        let total = found.values.reduce(0) { $0 + ($1["tasks_total"] ?? 0) }
        return found.map { BackendReport($0.key, $0.value, total: total) }
            .sorted { ($0.name == "native" ? "" : $0.name) < ($1.name == "native" ? "" : $1.name) }
    }

    enum Key: String, CodingKey {
        case name, state, workers, slots, running, tasks, share, failures, overheadUs
    }

    /// Writes null for a missing value, so that all fields are always present.
    func encode(to encoder: any Encoder) throws {
        var fields = encoder.container(keyedBy: Key.self)
        try fields.encode(name, forKey: .name)
        try fields.encode(state, forKey: .state)
        try fields.encode(workers, forKey: .workers)
        try fields.encode(slots, forKey: .slots)
        try fields.encode(running, forKey: .running)
        try fields.encode(tasks, forKey: .tasks)
        try fields.encode(share, forKey: .share)
        try fields.encode(failures, forKey: .failures)
        try fields.encode(overheadUs, forKey: .overheadUs)
    }

    private init(_ name: String, _ values: [String: Double], total: Double) {
        func count(_ metric: String) -> UInt64 { UInt64(max(0, values[metric] ?? 0)) }
        self.name = name
        workers = count("workers")
        slots = count("slots")
        running = count("running")
        tasks = count("tasks_total")
        share = total > 0 ? Double(tasks) / total : 0
        failures = count("failures_total")
        let overhead = UInt64(max(0, values["overhead_seconds"] ?? 0) * 1e6)
        overheadUs = overhead == 0 ? nil : overhead
        state =
            switch count("state") {
            case _ where workers == 0: .away
            case 0: .ready
            case 1: .recovering
            default: .paused
            }
    }
}
