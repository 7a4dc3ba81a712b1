internal import Autoscaler
internal import ScalingCore
internal import SettingsFile
internal import TaskModel

extension Limits {
    /// Each requirement is compared with each pool several times a second.
    static let poolsMax = 256
    /// With two of these, the name of a node is within the 63 characters of a host's name.
    static let poolNameBytesMax = 23
}

/// Reads the file of `--autoscale`; see docs/deploy/scaling.md.
enum ScalingFile {
    static func read(_ file: SettingsTable, _ site: ScalingSite) throws(SettingsError)
        -> AutoscalerConfiguration
    {
        try file.allow(["cluster", "policy", "urgency", "budget", "season", "dry_run", "signals", "pool"])
        var configuration = site.configuration
        configuration.settings = try settings(file)
        let isNamed = try file.text("cluster") != nil
        if isNamed { configuration.cluster = try file.name("cluster") }
        let (tables, budget) = (try file.tables("pool"), configuration.settings.budget)
        guard (1...Limits.poolsMax).contains(tables.count) else {
            throw file.error("describe 1 to \(Limits.poolsMax) pools, each under a line [[pool]]")
        }
        for table in tables {
            let reader = try PoolTable(table, site)
            guard isNamed || reader.kind == .local else {
                throw table.error(
                    at: "provider",
                    "write cluster = \"NAME\" at the top of the file, with a name that no other cluster "
                        + "uses at this provider: nodes are found and stopped by it")
            }
            if configuration.pools.contains(where: { $0.name == reader.name }) {
                throw table.error(at: "name", "there is already a pool \(reader.name)")
            }
            configuration.add(try reader.pool(cluster: configuration.cluster), try reader.settings())
        }
        let least = configuration.settings.pools.reduce(0) { $0 + Double($1.size.lowerBound) * $1.price }
        guard least <= budget + 1e-9 else {
            throw file.error(at: "budget", "the minimums of the pools cost \(least) per hour: raise `budget`")
        }
        for (table, pool) in zip(tables, configuration.settings.pools)
        where pool.size.lowerBound == 0 && pool.size.upperBound > 0 && least + pool.price > budget + 1e-9 {
            throw table.error(at: "price", "`budget` would never allow a node of this pool: raise it")
        }
        return configuration
    }

    private static func settings(_ file: SettingsTable) throws(SettingsError) -> ScalingSettings {
        var settings = ScalingSettings(pools: [])
        settings.policy = try file.choice("policy", of: ScalingPolicy.self) ?? settings.policy
        settings.urgency = try file.amount("urgency", upTo: 1) ?? settings.urgency
        settings.budget = try file.amount("budget") ?? settings.budget
        settings.season = try file.seconds("season", from: 10) ?? settings.season
        settings.isDryRun = try file.flag("dry_run") ?? false
        guard let signals = try file.table("signals") else { return settings }
        try signals.allow(["demand", "cpu", "memory"])
        settings.weights = try (
            signals.amount("demand") ?? 1, signals.amount("cpu") ?? 0, signals.amount("memory") ?? 0
        )
        if settings.weights == (0, 0, 0) { throw signals.error("give one of the signals a weight above 0") }
        return settings
    }
}

extension SettingsTable {
    func amount(_ key: String, upTo most: Int = 1_000_000_000) throws(SettingsError) -> Double? {
        guard let number = try number(key) else { return nil }
        guard (0...Double(most)).contains(number) else {
            throw error(at: key, "`\(key)` must be from 0 to \(most)")
        }
        return number
    }

    func count(_ key: String, in range: ClosedRange<Int>) throws(SettingsError) -> Int? {
        guard let number = try number(key) else { return nil }
        guard let count = Int(exactly: number), range.contains(count) else {
            throw error(
                at: key, "`\(key)` must be a whole number from \(range.lowerBound) to \(range.upperBound)")
        }
        return count
    }

    func seconds(_ key: String, from least: Double = 0.1) throws(SettingsError) -> Double? {
        guard let seconds = try duration(key).map({ Double($0.nanoseconds) / 1e9 }) else { return nil }
        guard seconds >= least else { throw error(at: key, "`\(key)` must be at least \(least) s") }
        return seconds
    }

    func name(_ key: String) throws(SettingsError) -> String {
        let name = try requiredText(key)
        guard name.allSatisfy(NodeNames.isAllowed), name.first != "-", name.count <= Limits.poolNameBytesMax
        else {
            throw error(
                at: key,
                "`\(key)` is part of the names of nodes: use up to \(Limits.poolNameBytesMax) small letters, "
                    + "digits and inner hyphens")
        }
        return name
    }
}
