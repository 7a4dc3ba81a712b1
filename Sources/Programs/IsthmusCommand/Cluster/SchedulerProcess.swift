internal import ArgumentParser
internal import Autoscaler
internal import ControlServer
internal import Dashboard
internal import Inspection
internal import LocalCluster
internal import Logging
internal import Membership
internal import MetricStore
internal import Monitor
internal import NodeCommands
internal import SchedulerServer
internal import ServiceLifecycle
internal import SettingsFile
internal import StateStore
internal import WorkerServer
internal import ZeroMQ

/// The options of the parts that stand beside a scheduler, shared by `up` and `scheduler`.
struct PartOptions: ParsableArguments {
    @OptionGroup(title: "Monitoring") var monitor: MonitorOptions
    @OptionGroup(title: "Dashboard") var dashboard: DashboardOptions
    @OptionGroup(title: "Scaling") var scaling: ScalingOptions
    @OptionGroup(title: "Membership") var gossip: GossipOptions
}

/// A scheduler with the parts that stand beside it.
struct SchedulerProcess: SchedulerGroup {
    let scheduler: SchedulerService
    /// They are stopped in reverse order.
    private(set) var services: [ServiceGroupConfiguration.ServiceConfiguration]
    private let gossip: SchedulerGossip?
    private let control: ControlService<SchedulerControl>
    private let dashboard: DashboardPart?
    private var engines: EngineAccess?
    /// A person waits for `--on`. The pools of a file may have engines that start later.
    private let checksEngines: Bool
    private let isEmbedded: Bool

    init(_ plan: SchedulerPlan, endpoint: ControlEndpoint, state: StateOptions, parts: PartOptions) throws {
        let (metrics, isEmbedded) = (plan.metrics, plan.isEmbedded)
        var configuration = plan.configuration
        var scaling = try parts.scaling.apply(to: &configuration, state: state, worker: plan.worker)
        if var pools = scaling {
            engines = try EngineAccess(
                &pools, &configuration, directory: plan.directory, listen: parts.scaling.on?.listen)
            scaling = pools
        }
        (checksEngines, self.isEmbedded) = (parts.scaling.on != nil, isEmbedded)

        let alerts = try parts.monitor.alertsFile()
        configuration.isWatched = !isEmbedded || parts.monitor.alerts != nil || parts.dashboard.isWanted
        let (meter, openStore) = (StateMeter(journal: state.journalFolder), try state.opener())

        scheduler = SchedulerService(
            configuration: configuration, context: plan.context, logger: Logger(label: "scheduler"),
            openStore: { meter.wrap(try openStore()) })
        let monitor = ClusterMonitor(
            scheduler.control, cluster: configuration.name, registry: metrics, state: meter, alerts: alerts,
            waitsForUse: !configuration.isWatched, logger: Logger(label: "monitor"))
        let autoscaler = scaling.map { [scheduler] in
            AutoscalerService($0, control: scheduler.control, logger: Logger(label: "autoscaler"))
        }
        gossip = try parts.gossip.settings(for: plan.configuration).map { [scheduler] in
            try SchedulerGossip($0, for: scheduler, registry: metrics)
        }
        let views =
            monitor.views + [
                View("scaling") { _ in autoscaler?.report ?? ScalingReport() },
                SchedulerGossip.view(of: gossip), ActorRow.view(of: scheduler.control),
                StackReport.view(of: scheduler.control),
            ] + JobViews.all(of: scheduler.control)

        control = try ControlService(
            endpoint: endpoint, cluster: scheduler.control, metrics: metrics,
            logger: Logger(label: "control"),
            lease: configuration.clientLease, views: views)
        dashboard = try DashboardPart(parts.dashboard, views: views, monitor: monitor, isEmbedded: isEmbedded)
        // Probes and the page must go on working while the scheduler finishes its tasks.
        services = [.init(service: monitor), .init(service: scheduler), .init(service: control)]
        if let autoscaler {
            metrics.add { autoscaler.metrics }
            // Without a state, the scheduler first finishes its tasks, for which it needs the nodes. With
            // one, it stops at once, so local workers drain before.
            services.insert(.init(service: autoscaler), at: state.state == nil ? 1 : services.count)
        }
        if let gossip { services.insert(.init(service: gossip, successTerminationBehavior: .ignore), at: 0) }
        if let dashboard { services.insert(.init(service: dashboard.server), at: 0) }
    }

    /// Waits until all parts serve.
    func readyLine(slots: Int?) async throws -> ReadyLine {
        let addresses = try await scheduler.listening()
        await engines?.open(at: addresses)
        if checksEngines { try await engines?.check(isEmbedded: isEmbedded) }
        var line = ReadyLine(addresses: addresses, control: try await control.listening(), slots: slots)
        try await dashboard?.announce(in: &line)
        line.gossip = try await gossip?.listening()
        return line
    }
}
