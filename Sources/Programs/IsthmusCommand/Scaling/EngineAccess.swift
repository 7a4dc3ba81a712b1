internal import Autoscaler
internal import FoundationEssentials
internal import LocalCluster
internal import NodeCommands
internal import Posix
internal import ScalingCore
internal import SchedulerServer
internal import SessionTransport

/// Gives the nodes on Ray and Dask a way back to this scheduler: an address, and keys.
///
/// A scheduler without `--listen` gets a port on the interface that leads to the engine, and keys that are on
/// the disk only until it has read them. No successor could be reached with those, so its nodes end with it.
final class EngineAccess: Sendable {
    private let pools: [(provider: EngineProvider, settings: EngineSettings, ownHost: String)]
    private let madeKeys: String?

    init(
        _ scaling: inout AutoscalerConfiguration, _ scheduler: inout SchedulerConfiguration,
        directory: String, listen: String?
    ) throws {
        var pools: [(provider: EngineProvider, settings: EngineSettings, ownHost: String)] = []
        let hasKeys = scheduler.keysDirectory != nil
        let folder = scheduler.keysDirectory ?? "\(directory)/keys-\(String(randomUInt64(), radix: 16))"
        if let listen { scheduler.addresses.append(listen) }
        for (row, pool) in scaling.pools.enumerated() where !scaling.settings.isDryRun {
            guard let provider = pool.provider as? EngineProvider else { continue }
            var settings = provider.planned
            let ownHost = settings.connect == nil ? try Self.host(towards: settings.address) : ""
            let usesTCP = settings.connect?.hasPrefix("tcp:") ?? true
            let bringsKeys = pool.options.contains("--keys")
            if usesTCP, !hasKeys, listen == nil {
                guard settings.connect == nil, !bringsKeys else {
                    throw CommandFailure(
                        "the pool \(pool.name) has `connect` or `keys`, but the scheduler has no port: "
                            + "give it --listen and --keys, or add listen=HOST:PORT to the address of `on`",
                        code: .usage)
                }
                let address = "tcp://\(ownHost):0"
                if !scheduler.addresses.contains(address) { scheduler.addresses.append(address) }
            }
            if usesTCP, scheduler.keysDirectory == nil {
                try writeNewKeys(folder: folder)
                scheduler.keysDirectory = folder
                scheduler.watchesKeys = false
            }
            if usesTCP, !bringsKeys { settings.keys = try Self.keys(in: folder) }
            settings.lasting = scaling.isDurable && (hasKeys || !usesTCP)
            scaling.pools[row].outlivesScheduler = settings.lasting
            pools.append((provider, settings, ownHost))
        }
        let worker = [
            try executablePath(), "worker", "--connect", ClusterPlaces.schedulerAddress(in: directory),
        ]
        let byEngine = Dictionary(grouping: pools.map(\.provider)) {
            String($0.planned.address.prefix { $0 != ":" })
        }
        // A driver could read the keys of this scheduler, so an operator who has made keys has to allow it.
        let runsDrivers = environmentVariable("ISTHMUS_DRIVER_SLOTS").map { $0 != "0" } ?? !hasKeys
        for (engine, providers) in byEngine where runsDrivers {
            scheduler.driverHosts[engine] = {
                for (place, provider) in providers.enumerated() {
                    Task { await provider.serveDrivers(worker: place == 0 ? worker : []) }
                }
            }
        }
        self.pools = pools
        madeKeys = hasKeys ? nil : scheduler.keysDirectory
    }

    deinit { removeKeys() }

    /// - Parameter addresses: where the scheduler listens.
    func open(at addresses: [String]) async {
        removeKeys()
        let places = addresses.filter { $0.hasPrefix("tcp://") }
        for (provider, planned, ownHost) in pools {
            let fitting = places.compactMap { HostAndPort.parse(String($0.dropFirst(6))) }
                .first { ["*", "0.0.0.0", "::", ownHost].contains($0.host) || "[\($0.host)]" == ownHost }
            var settings = planned
            settings.connect =
                planned.connect ?? fitting.map { "tcp://\(ownHost):\($0.port)" } ?? places.first
            await provider.open(settings)
        }
    }

    /// - Parameter isEmbedded: whether a client reads the reason in place of the ready line.
    func check(isEmbedded: Bool) async throws {
        do {
            for pool in pools { try await pool.provider.check() }
        } catch {
            if isEmbedded { try Screen.show(try JSONOutput.text(["error": "\(error)"], on: .one) + "\n") }
            throw CommandFailure(Pretty.escaped("\(error)"))
        }
    }

    private func removeKeys() {
        if let madeKeys { try? FileManager.default.removeItem(atPath: madeKeys) }
    }

    private static func host(towards engine: String) throws -> String {
        guard let own = Machine.address(towards: try EngineAddress(engine).host) else {
            throw CommandFailure("\(engine): the host is unknown, or this machine has no route to it")
        }
        LoopbackNames.check(
            engine, "the engine", so: "workers on its other machines cannot reach this scheduler",
            cure: "name the engine by its address in the network")
        return own.contains(":") ? "[\(own)]" : own
    }

    private static func keys(in folder: String) throws -> [String: String] {
        do {
            return ["worker": String(decoding: try readSmallFile("\(folder)/worker.key"), as: UTF8.self)]
        } catch {
            throw CommandFailure(
                "nodes on an engine get worker.key from the folder of --keys: \(error). Put "
                    + "it there, or name a file on the nodes with `keys`")
        }
    }
}
