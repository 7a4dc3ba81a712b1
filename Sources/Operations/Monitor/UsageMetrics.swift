internal import MetricStore
internal import SchedulerCore
internal import SchedulerServer
internal import Wire

extension NodeStatus {
    /// Executors come and go, so they have no series of their own.
    func usageMetrics(name: String) -> [Metric] {
        guard let usage else { return [] }
        let values: [String: Double] = [
            "isthmus_worker_cpu_ratio": usage.cpuShare, "isthmus_worker_load": usage.load,
            "isthmus_worker_memory_ratio": usage.memoryShare,
            "isthmus_worker_short_of_memory": pauses.contains(.shortOfMemory) ? 1 : 0,
            "isthmus_worker_received_bytes_per_second": Double(usage.receivedBytesPerSecond),
            "isthmus_worker_sent_bytes_per_second": Double(usage.sentBytesPerSecond),
            "isthmus_worker_executor_cpus": usage.executors.map(\.cpu).reduce(0, +),
            "isthmus_worker_executor_peak_bytes": Double(usage.executors.map(\.peakBytes).max() ?? 0),
        ]
        let metrics = values.map { Metric.gauge($0, $1, ["worker": name]) }
        guard usage.hasDisk else { return metrics }
        return metrics + [.gauge("isthmus_disk_used_ratio", usage.diskShare, ["node": name])]
    }
}
