import Logging
import Metrics
import SchedulerCore
import TaskModel

/// Reports each backend to swift-metrics, for `isthmus backends`.
struct BackendMeters {
    /// By the number of the backend.
    private var meters: [[Gauge]] = []
    /// The engines that were logged as away, and the changes that were logged.
    private var away: Set<UInt8> = []
    private(set) var changesSeen: UInt64 = 0
    private var fallenBack: UInt64 = 0

    mutating func report(_ backends: [BackendSnapshot], _ names: BackendTable) {
        for backend in backends {
            let figures = BackendStatus(backend, names: names).figures
            while meters.count <= Int(backend.backend) {
                let labels = [("backend", names.name(UInt8(meters.count)))]
                meters.append(figures.map { Gauge(label: "isthmus_backend_\($0.name)", dimensions: labels) })
            }
            for (gauge, figure) in zip(meters[Int(backend.backend)], figures) { gauge.record(figure.value) }
        }
    }

    /// Logs which engines have come or gone.
    mutating func logBackends(_ core: borrowing Scheduler, _ backends: BackendTable, _ logger: Logger) {
        changesSeen = core.backendChanges
        for backend in core.backendSnapshots() {
            let isAway = backend.awaySince != nil
            guard isAway != away.contains(backend.backend) else { continue }
            let details: Logger.Metadata = ["backend": "\(backends.name(backend.backend))"]
            if isAway {
                away.insert(backend.backend)
                logger.warning(
                    backend.workers == 0
                        ? "a backend is away: no worker of it is connected"
                        : "a backend rests: it has lost several tasks in a row",
                    metadata: details)
            } else {
                away.remove(backend.backend)
                logger.info("a backend is available again", metadata: details)
            }
        }
    }

    /// Logs that tasks run elsewhere, at most once for each report of the metrics.
    mutating func logFallbacks(_ total: UInt64, _ logger: Logger) {
        guard total > fallenBack else { return }
        let count = total - fallenBack
        fallenBack = total
        logger.warning(
            "tasks run elsewhere, because the backend that they ask for is away",
            metadata: ["tasks": "\(count)"])
    }
}
