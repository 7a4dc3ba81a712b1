internal import MetricStore
internal import ScalingCore

extension ScalingReport {
    /// - Parameter scaler: nil for a standby.
    init(_ scaler: Scaler?, _ configuration: AutoscalerConfiguration, decisions: [Entry]) {
        let (settings, names) = (configuration.settings, configuration.names)
        (enabled, leader, dryRun, policy) = (true, scaler != nil, settings.isDryRun, settings.policy.rawValue)
        budgetPerHour = settings.budget.isFinite ? settings.budget : nil
        costPerHour = scaler?.costPerHour ?? 0
        pools = (scaler?.snapshot() ?? []).enumerated().map { index, state in
            let (pool, size) = (configuration.pools[index], settings.pools[index].size)
            let nodes = state.nodes.map {
                Node(name: names[$0.id], state: $0.phase.rawValue, forUs: UInt64($0.seconds * 1e6))
            }
            return Pool(
                name: pool.name, provider: pool.kind.rawValue, min: size.lowerBound, max: size.upperBound,
                wanted: state.wanted, failures: state.failures, price: settings.pools[index].price,
                spent: state.spent, demand: state.demand, forecast: state.forecast,
                forecastError: state.forecastError, forecastUsed: state.isForecastUsed,
                startUs: UInt64(state.startTime * 1e6), reason: state.reason, failure: state.failure,
                nodes: nodes)
        }
        spent = pools.reduce(0) { $0 + $1.spent }
        self.decisions = decisions
    }

    /// What `explain` and the timeout of a wait for a job say about a pool.
    func note(_ index: Int) -> String {
        guard index < pools.count else { return "the autoscaler is starting" }
        let pool = pools[index]
        let failure = pool.failure.map { "; the pool lacks workers, because \($0)" } ?? ""
        return "the autoscaler \(dryRun ? "would want (dry run)" : "wants") \(pool.wanted) of at most "
            + "\(pool.max) nodes in the pool \(pool.name): \(pool.reason)\(failure)"
    }

    /// What programs with unfinished tasks are told while pools fail.
    var warning: String? {
        var causes: [String] = []
        for pool in pools {
            guard let failure = pool.failure else { continue }
            causes.append("the pool \(pool.name) lacks workers, because \(failure)")
        }
        if causes.isEmpty { return nil }
        return causes.joined(separator: "; ") + ". The autoscaler keeps trying; see `isthmus scaling`"
    }

    /// A provider may print pages, and a label has to fit into an alert's message.
    private static var causeCharactersMax: Int { 300 }

    var metrics: [Metric] {
        pools.flatMap { pool in
            let labels = ["pool": pool.name]
            var metrics = [
                Metric("isthmus_scaling_wanted_workers", labels, .gauge(Double(pool.wanted))),
                Metric("isthmus_scaling_demand_nodes", labels, .gauge(pool.demand)),
                Metric("isthmus_scaling_spent_total", labels, .counter(pool.spent)),
                Metric("isthmus_scaling_failures_total", labels, .counter(Double(pool.failures))),
            ]
            if let forecast = pool.forecast {
                metrics.append(Metric("isthmus_scaling_forecast_nodes", labels, .gauge(forecast)))
            }
            if let failure = pool.failure {
                let line = failure.split(whereSeparator: \.isNewline).joined(separator: " ")
                let cause = String(line.prefix(Self.causeCharactersMax))
                metrics.append(
                    Metric("isthmus_scaling_failing", ["pool": pool.name, "cause": cause], .gauge(1)))
            }
            return metrics
                + NodePhase.allCases.map(\.rawValue).map {
                    Metric(
                        "isthmus_scaling_nodes", ["pool": pool.name, "state": $0],
                        .gauge(Double(pool.count($0))))
                }
        }
    }
}
