internal import ArgumentParser
internal import GossipCore
internal import LocalCluster
package import Membership
package import SchedulerServer
internal import SessionTransport
internal import TaskModel
internal import WorkerServer

/// Options of a member, shared by `up`, `scheduler` and `worker`.
package struct GossipOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Any member as HOST or HOST:PORT (default \(Limits.gossipPort)), a name with several "
                + "addresses, or a file of them; needs --keys. May be repeated.", valueName: "host"))
    var join: [String] = []

    @Option(
        help: ArgumentHelp(
            "The UDP address for gossip, or none. Default: that of --listen; for a worker, port "
                + "\(Limits.gossipPort) of the interface that leads to --join.", valueName: "host:port"))
    var gossipListen: String?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "How often a member probes another one; the same for all members. Default: 1s.",
            valueName: "duration"),
        transform: { try Seconds.parse($0, least: 0.05, most: 60) })
    var gossipInterval: Interval?

    private var isOff: Bool { gossipListen == "none" }
    var isAskedFor: Bool { !join.isEmpty || gossipInterval != nil || (gossipListen != nil && !isOff) }

    package init() {}

    package func validate() throws {
        if isOff, isAskedFor {
            throw ValidationError("--gossip-listen none turns gossip off: leave out its other options")
        }
        if let gossipListen, (try? NamedEndpoint(gossipListen)) == nil {
            throw ValidationError(
                "--gossip-listen \(OptionChecks.quoted(gossipListen)): give HOST:PORT or none")
        }
    }

    /// Nil if the scheduler does not gossip.
    package func settings(for scheduler: SchedulerConfiguration) throws -> GossipSettings? {
        guard let folder = scheduler.keysDirectory else {
            if !isAskedFor { return nil }
            throw CommandFailure("gossip needs --listen tcp://HOST:PORT and --keys DIR", code: .usage)
        }
        return isOff ? nil : try settings(keyFile: folder + "/scheduler.key", name: scheduler.name)
    }

    /// Nil if the worker does not gossip.
    func worker(keys: String?, name: String) throws -> WorkerGossip? {
        guard !join.isEmpty, let keys else { return nil }
        return try settings(keyFile: ClusterPlaces.absolute(keys), name: name).map(WorkerGossip.init)
    }

    private func settings(keyFile: String, name: String) throws -> GossipSettings? {
        guard let key = try GossipKey(reading: keyFile) else {
            if !isAskedFor { return nil }
            throw CommandFailure(
                "\(keyFile) has no gossip key: a worker needs worker.key. If this is that file, run "
                    + "`isthmus keys --directory DIR --add-gossip` on the scheduler's folder, and "
                    + "copy it again"
            )
        }
        LoopbackNames.check(listening: gossipListen, "--gossip-listen")
        let listen = try gossipListen.map(NamedEndpoint.init)
        do throws(MembershipError) {
            var settings = GossipSettings(key: key, name: name, seeds: try Seeds(join), listen: listen)
            if let gossipInterval { settings.policy.period = gossipInterval }
            return settings
        } catch {
            throw CommandFailure("--join: \(error)", code: .usage)
        }
    }
}

extension WorkerConfiguration {
    /// What it tells the other members, in the words of `--expect`.
    var offerText: String {
        var words = ["slots=\(slots)"] + (devices.isEmpty ? [] : ["gpu=\(devices.count)"])
        for (name, amount) in resources.sorted(by: { $0.key < $1.key }) {
            let shown = name == "memory" ? sizeText(amount, .table) : Seconds.decimal(Double(amount) / 1_000)
            words.append("\(name)=\(shown.filter { $0 != " " })")
        }
        return (words + labels.map { "label.\($0)=\($1)" }.sorted()).joined(separator: ",")
    }
}
