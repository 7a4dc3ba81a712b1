// The views of the monitor; see docs/reference/metrics.md.

package import Inspection
internal import Logging
internal import MetricStore
internal import MonitorState
internal import SchedulerServer
internal import SettingsFile
internal import TaskModel

extension ClusterMonitor {
    package nonisolated var views: [View] {
        [
            view("overview") { monitor, sample, _ in
                OverviewReport(
                    sample, monitor.ledger, monitor.alerts, jobs: monitor.jobTotals, now: monitor.clock.now)
            },
            view("workers") { monitor, sample, _ in WorkersReport(sample, monitor.roster) },
            view("backends") { _, sample, _ in ["backends": sample.backends.map(\.row)] },
            view("stores") { _, sample, _ in ["stores": sample.status.stores.map(\.row)] },
            view("queues") { monitor, _, _ in
                let rows = monitor.queues.map {
                    $0.omitting("waiting_puts", "max_deliveries", "max_messages", "max_bytes")
                }
                return ["queues": rows]
            },
            view("caches") { monitor, _, _ in
                ["caches": monitor.caches.map { $0.omitting("max_staleness_us", "workers") }]
            },
            view("functions") { monitor, _, _ in FunctionsReport(monitor.ledger) },
            view("metrics", "search", "limit") { try MetricsReport($0.registry.metrics(), $2) },
            view("history", "metrics", "seconds", "without") { try $0.history($2) },
            view("stream", "seconds", "end_us", "columns", "worker") { try await $0.stream($2) },
            view("tasks", "which", "search", "function", "limit") { try await $0.tasks($2) },
            view("task", "id") { try await $0.story(of: try $2.task) },
            view("alerts") { monitor, _, _ in monitor.alerts.report(now: monitor.clock.now) },
            view("silence", "rule", "for", isAction: true) { try $0.silence($2) },
            view("cancel", "id", isAction: true) { ["cancelled": try await $0.control.cancel(try $2.task)] },
            view("drain", "id", isAction: true) { monitor, _, arguments in
                guard let worker = SessionID(try arguments.text("id")) else {
                    throw ViewFailure(.invalid, "`id` must be the id of a worker: 16 hexadecimal digits")
                }
                try await monitor.control.drain(worker: worker)
                return ["id": worker.description]
            },
        ]
    }

    private nonisolated func view(
        _ name: String, _ parameters: String..., isAction: Bool = false,
        report:
            @escaping @Sendable (isolated ClusterMonitor, ClusterSample, ViewArguments) async throws ->
            any Encodable & Sendable
    ) -> View {
        View(name, parameters: parameters, isAction: isAction) { arguments in
            do {
                return try await report(self, try await self.sample(), arguments)
            } catch let error as ControlError {
                switch error {
                case .unknownTask, .unknownNode: throw ViewFailure(.notFound, "\(error)")
                default: throw error
                }
            }
        }
    }

    private func history(_ arguments: ViewArguments) throws(ViewFailure) -> HistoryReport {
        let names = try arguments.text("metrics").split(separator: ",").map(String.init)
        guard names.count <= 20 else { throw ViewFailure(.invalid, "ask for at most 20 metrics at once") }
        return history.report(of: names, over: try arguments.span(or: 300), without: arguments["without"])
    }

    private func silence(_ arguments: ViewArguments) throws(ViewFailure) -> AlertsReport {
        let (rule, time) = (try arguments.text("rule"), try arguments.text("for"))
        guard let span = Interval(typed: time) else {
            throw ViewFailure(.invalid, "a silence lasts for \(Interval.typedForms)")
        }
        guard alerts.silence(rule, until: clock.now + span.microseconds) else {
            throw ViewFailure(
                .notFound, "there is no rule \"\(rule.prefix(100))\"; `isthmus alerts` lists them")
        }
        logger.notice("an alert is silenced", metadata: ["rule": "\(rule)", "for": "\(time)"])
        return alerts.report(now: clock.now)
    }
}

extension ViewArguments {
    fileprivate var task: TaskID {
        get throws(ViewFailure) {
            if let id = TaskID(try text("id")) { return id }
            throw ViewFailure(.invalid, "`id` must be the id of a task, such as 4f1c7d3b2a190860-17")
        }
    }

    var limit: Int { get throws(ViewFailure) { try number("limit", in: 1...Limits.controlPageMax, or: 100) } }

    func span(or usual: Int) throws(ViewFailure) -> Microseconds {
        Int64(try number("seconds", in: 1...Int(Limits.streamSpan / .second), or: usual)) * .second
    }

    /// Whether one of the texts contains the argument `search`, in any case.
    func finds(_ texts: @autoclosure () -> [String]) -> Bool {
        guard let wanted = self["search"]?.lowercased(), !wanted.isEmpty else { return true }
        return texts().contains { $0.lowercased().contains(wanted) }
    }
}
