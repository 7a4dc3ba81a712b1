internal import ControlServer
internal import LocalCluster
internal import NodeCommands
internal import SchedulerServer

/// What `isthmus` adds to a cluster: durable state, the control API, the monitor, the dashboard,
/// the autoscaler and gossip.
struct AllParts: ClusterParts {
    let scheduler: SchedulerOptions
    let state: StateOptions
    let options: PartOptions

    var scaledWorkersMax: Int? { options.scaling.size?.upperBound }
    var journalFolder: String? { state.journalFolder }

    func apply(to configuration: inout SchedulerConfiguration) { state.apply(to: &configuration) }

    func group(for plan: SchedulerPlan) throws -> any SchedulerGroup {
        for address in scheduler.listen { LoopbackNames.check(listening: address, "--listen") }
        LoopbackNames.check(listening: scheduler.controlListen, "--control-listen")
        LoopbackNames.check(listening: options.dashboard.dashboardListen, "--dashboard-listen")
        LoopbackNames.check(listening: options.scaling.on?.listen, "--on with listen")
        if let worker = plan.worker { LoopbackNames.check(worker) }
        return try SchedulerProcess(
            plan, endpoint: scheduler.endpoint(directory: plan.directory), state: state, parts: options)
    }
}

extension SchedulerOptions {
    func endpoint(directory: String) throws -> ControlEndpoint {
        guard let controlListen, let (host, port) = HostAndPort.parse(controlListen),
            let certificate = controlCertificate, let key = controlKey, let tokens = controlTokens
        else { return .unix(path: ClusterPlaces.controlSocket(in: directory)) }
        do throws(BearerTokens.Problem) {
            return .tcp(
                host: host, port: port, certificate: ClusterPlaces.absolute(certificate),
                key: ClusterPlaces.absolute(key), tokens: try BearerTokens(path: tokens))
        } catch {
            throw CommandFailure("\(error)")
        }
    }
}
