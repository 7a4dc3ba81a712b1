internal import ArgumentParser
internal import Autoscaler
internal import LocalCluster
internal import NodeCommands
internal import Posix
internal import ScalingCore
internal import SchedulerServer
internal import SettingsFile
internal import TaskModel

/// Reads one `[[pool]]`.
struct PoolTable {
    let name: String
    let kind: NodePool.Kind
    private let table: SettingsTable
    private let site: ScalingSite
    private let hosts: [String]

    private static let keys = [
        "name", "provider", "min", "max", "price", "slots", "resources", "labels", "connect", "keys",
        "python",
        "swift", "worker_options", "start_time", "start_timeout", "cooldown", "list_every",
    ]
    private static let providerKeys: [NodePool.Kind: [String]] = [
        .local: ["program"], .command: ["start", "stop", "list", "hosts"],
        .slurm: ["program", "sbatch_options"], .ray: ["address", "engine_python"],
        .dask: ["address", "engine_python"],
    ]

    init(_ table: SettingsTable, _ site: ScalingSite) throws(SettingsError) {
        (self.table, self.site) = (table, site)
        kind = try table.choice("provider", of: NodePool.Kind.self) ?? .local
        try table.allow(Self.keys + Self.providerKeys[kind, default: []])
        name = try table.name("name")
        hosts = try table.texts("hosts") ?? []
        if hosts.contains(where: { $0.isEmpty || $0.hasPrefix("-") }) {
            throw table.error(at: "hosts", "the name of a host cannot be empty or begin with a hyphen")
        }
    }

    func settings() throws(SettingsError) -> PoolSettings {
        let places = hosts.isEmpty ? nil : hosts.count
        guard let most = try table.count("max", in: 0...(places ?? Limits.workersMax)) ?? places else {
            throw table.error("`max` is missing: how many nodes the pool may have")
        }
        var size = (try table.count("min", in: 0...most) ?? 0)...most
        // A second local node would offer the same devices again.
        if kind == .local, try resources().contains(where: { $0.name == "gpu" && $0.amount > 0 }) {
            size = size.clamped(to: 0...1)
        }
        var settings = ScalingSite.usualSettings(size, kind)
        settings.price = try table.amount("price") ?? 0
        settings.cooldown = try table.seconds("cooldown") ?? settings.cooldown
        settings.startTime = try table.seconds("start_time") ?? settings.startTime
        settings.startTimeout =
            try table.seconds("start_timeout") ?? max(settings.startTimeout, 3 * settings.startTime)
        if kind == .command { settings.listDelay = try table.seconds("list_every") ?? settings.listDelay }
        return settings
    }

    func pool(cluster: String) throws(SettingsError) -> NodePool {
        let slots = try table.count("slots", in: 1...Limits.slotsPerWorkerMax) ?? 1
        let (resources, labels) = (try resources(), try labels())
        var offer = ExpectedOffer(resources: ScalingSite.usualResources(slots: slots, kind), labels: labels)
        for resource in resources { offer.resources[resource.name] = resource.amount }
        var options = ["--slots", "\(slots)"] + resources.map { "--resource=\($0.text)" }
        options += labels.map { "--label=\($0)" }
        var pool =
            if let provider = try provider(cluster, offer) {
                NodePool(
                    name: name, kind: kind, provider: provider, slots: slots, offer: offer,
                    options: try completing(options))
            } else {
                try hosted(slots: slots, offer, options: try completing(options))
            }
        pool.listInterval = try table.seconds("list_every") ?? pool.listInterval
        if kind == .local, site.isStateRemote { pool.hasUnlistedNodes = try namesSchedulers() }
        return pool
    }

    // MARK: The worker

    private func namesSchedulers() throws(SettingsError) -> Bool {
        if try table.text("connect") != nil { return true }
        let further = try table.texts("worker_options") ?? []
        return further.contains { ["--connect", "--join"].contains($0.prefix { $0 != "=" }) }
    }

    private func checking<Value>(_ key: String, _ parse: () throws -> Value) throws(SettingsError) -> Value {
        do {
            return try parse()
        } catch {
            throw table.error(at: key, "`\(key)`: \(Worker.message(for: error))")
        }
    }

    private func resources() throws(SettingsError) -> [ResourceAmount] {
        guard let amounts = try table.table("resources") else { return [] }
        return try amounts.keys.map { (key) throws(SettingsError) in
            var text = try? amounts.text(key)
            if text == nil { text = try amounts.number(key).map { "\($0)" } }
            return try checking("resources") { try ResourceAmount.parse("\(key)=\(text ?? "")") }
        }
    }

    private func labels() throws(SettingsError) -> [String] {
        let labels = try table.textTable("labels")
        if labels["pool"] != nil {
            throw table.error(at: "labels", "the label `pool` is set to the pool's name")
        }
        let words = labels.map { "\($0)=\($1)" }.sorted()
        for word in words { _ = try checking("labels") { try OptionChecks.label(word, "the label") } }
        return words
    }

    /// Adds the remaining options, and checks all as the worker will. Otherwise a mistake would only show on
    /// a node that is paid for.
    private func completing(_ offered: [String]) throws(SettingsError) -> [String] {
        let further = try table.texts("worker_options") ?? []
        let given = Set(further.map { $0.prefix { $0 != "=" } })
        if let own = given.intersection(["--name", "--slots", "--label", "--resource", "--gpus", "--backend"])
            .min()
        {
            throw table.error(
                at: "worker_options", "leave \(own) out: a node offers its `slots`, `resources` and `labels`")
        }
        var options = offered + further
        for key in ["connect", "keys", "python", "swift"] where key != "connect" || !kind.isEngine {
            guard let value = try table.text(key) else { continue }
            if kind == .local, key == "python" || key == "swift" { _ = try find(value, key) }
            options += ["--\(key)", value]
        }
        if kind.isEngine { return options }
        if try !namesSchedulers() {
            guard kind == .local else {
                throw table.error(
                    "`connect` is missing: where nodes reach the schedulers, as \"tcp://HOST:PORT\"")
            }
            options += ["--connect", site.address]
        }
        try checking(further.isEmpty ? "connect" : "worker_options") {
            try Repetition.check(options)
            _ = try Worker.parse(options)
        }
        return options
    }

    // MARK: The provider

    private func find(_ program: String, _ key: String) throws(SettingsError) -> String {
        if let path = ExternalCommand.find(program) { return path }
        throw table.error(at: key, "there is no program \"\(program)\": install it, or correct the path")
    }

    private func hosted(slots: Int, _ offer: ExpectedOffer, options: [String]) throws(SettingsError)
        -> NodePool
    {
        let text = try table.requiredText("address")
        let address = try checking("address") { try EngineAddress(text) }
        guard address.kind == kind, address.text == text else {
            throw table.error(at: "address", "give \(kind)://HOST:PORT, and all else as keys of the pool")
        }
        var python = try table.text("engine_python")
        if let given = python { python = try find(given, "engine_python") }
        let connect = try table.text("connect")
        return try checking("provider") {
            try address.pool(
                name: name, slots: slots, offer: offer, options: options, connect: connect, ownPython: python)
        }
    }

    /// Nil for an engine, whose address makes the provider.
    private func provider(_ cluster: String, _ offer: ExpectedOffer) throws(SettingsError) -> (
        any NodeProvider
    )? {
        let program = try table.text("program") ?? site.program
        switch kind {
        case .local:
            return site.localProvider(try find(program, "program"), findsOthers: try namesSchedulers())
        case .ray, .dask: return nil
        case .slurm:
            for tool in ["sbatch", "squeue", "scancel"] { _ = try find(tool, "provider") }
            return SlurmProvider(
                program: program, resources: offer.resources, options: try table.texts("sbatch_options") ?? []
            )
        case .command:
            let common = ["cluster", "pool"] + (hosts.isEmpty ? [] : ["host"])
            return CommandProvider(
                start: try command("start", common + ["index"], naming: CommandTemplate.lists + ["name"]),
                stop: try command("stop", common, naming: ["name", "index"] + common.dropFirst(2)),
                list: try command("list", common, naming: []), values: ["cluster": cluster, "pool": name],
                hosts: hosts)
        }
    }

    /// - Parameter naming: the placeholders that say which node is meant. The command needs one of them.
    private func command(_ key: String, _ others: [String], naming: [String]) throws(SettingsError)
        -> CommandTemplate
    {
        guard let words = try table.texts(key), !words.isEmpty else {
            throw table.error(at: key, "`\(key)` is missing: a program and its arguments, as a list")
        }
        _ = try find(words[0], key)
        let (template, known) = (CommandTemplate(words), Set(others + naming))
        if let unknown = template.placeholders.first(where: { !known.contains($0) }) {
            let list = known.sorted().map { "{\($0)}" }.joined(separator: ", ")
            throw table.error(at: key, "`\(key)` has no placeholder {\(unknown)}; it has \(list)")
        }
        for list in CommandTemplate.lists
        where template.placeholders.count(where: { $0 == list }) > words.count(where: { $0 == "{\(list)}" }) {
            throw table.error(
                at: key, "{\(list)} stands for several arguments: make it an element of its own")
        }
        if let usual = naming.first, !template.placeholders.contains(where: { naming.contains($0) }) {
            throw table.error(at: key, "`\(key)` does not say which node is meant: use {\(usual)}")
        }
        return template
    }
}
