import Logging
import Metrics
import SchedulerCore
import TaskModel

/// Reports each backend to swift-metrics, for `isthmus backends`.
struct BackendMeters {
    private struct Meters {
        let workers: Gauge
        let slots: Gauge
        let running: Gauge
        let state: Gauge
        let tasks: Gauge
        let failures: Gauge
        let overhead: Gauge

        init(_ name: String) {
            func gauge(_ what: String) -> Gauge {
                Gauge(label: "isthmus_backend_\(what)", dimensions: [("backend", name)])
            }
            workers = gauge("workers")
            slots = gauge("slots")
            running = gauge("running")
            state = gauge("state")
            tasks = gauge("tasks_total")
            failures = gauge("failures_total")
            overhead = gauge("overhead_seconds")
        }
    }

    /// By the number of the backend.
    private var meters: [Meters] = []
    /// The engines that were logged as away, and the changes that were logged.
    fileprivate var away: Set<UInt8> = []
    fileprivate(set) var changesSeen: UInt64 = 0
    fileprivate var fallenBack: UInt64 = 0

    mutating func report(_ backends: [BackendSnapshot], _ names: BackendTable) {
        for backend in backends {
            while meters.count <= Int(backend.backend) {
                meters.append(Meters(names.name(UInt8(meters.count))))
            }
            let meters = meters[Int(backend.backend)]
            meters.workers.record(backend.workers)
            meters.slots.record(backend.slots)
            meters.running.record(backend.running)
            meters.state.record(Int(backend.state.rawValue))
            meters.tasks.record(Double(backend.ended))
            meters.failures.record(Double(backend.failures))
            meters.overhead.record(Double(backend.overheadMicroseconds) / 1e6)
        }
    }
}

extension SchedulerLoop {
    /// Logs which engines have come or gone.
    mutating func logBackends() {
        backendMeters.changesSeen = core.backendChanges
        for backend in core.backendSnapshots() {
            let isAway = backend.awaySince != nil
            guard isAway != backendMeters.away.contains(backend.backend) else { continue }
            let details: Logger.Metadata = ["backend": "\(backends.name(backend.backend))"]
            if isAway {
                backendMeters.away.insert(backend.backend)
                logger.warning(
                    backend.workers == 0
                        ? "a backend is away: no worker of it is connected"
                        : "a backend rests: it has lost several tasks in a row",
                    metadata: details)
            } else {
                backendMeters.away.remove(backend.backend)
                logger.info("a backend is available again", metadata: details)
            }
        }
    }

    /// Logs that tasks run elsewhere, at most once for each report of the metrics.
    mutating func logFallbacks(_ total: UInt64) {
        guard total > backendMeters.fallenBack else { return }
        let count = total - backendMeters.fallenBack
        backendMeters.fallenBack = total
        logger.warning(
            "tasks run elsewhere, because the backend that they ask for is away",
            metadata: ["tasks": "\(count)"])
    }
}
