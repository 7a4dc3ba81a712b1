internal import ArgumentParser
internal import Autoscaler
internal import LocalCluster
internal import NodeCommands
internal import SchedulerServer
internal import TaskModel

/// A cluster of Ray or Dask that hosts workers, with the options that `--on` takes after a question mark.
struct EngineAddress {
    let kind: NodePool.Kind
    let host: String
    /// Without the options.
    let text: String
    private(set) var resources: [ResourceAmount] = []
    private(set) var python, listen, connect: String?
    private(set) var cooldown: Double?

    init(_ given: String) throws {
        text = String(given.prefix { $0 != "?" })
        let schemes: [(prefix: String, kind: NodePool.Kind)] = [
            ("ray://", .ray), ("dask://tls://", .dask), ("dask://tcp://", .dask), ("dask://", .dask),
        ]
        guard let scheme = schemes.first(where: { given.hasPrefix($0.prefix) }),
            let place = HostAndPort.parse(String(text.dropFirst(scheme.prefix.count))),
            !place.host.contains("/")
        else {
            throw ValidationError(
                "name a running cluster as ray://HOST:10001, dask://HOST:8786 or dask://tls://HOST:8786")
        }
        (kind, host) = (scheme.kind, place.host)
        var seen: Set<Substring> = []
        for option in given.dropFirst(text.count + 1).split(separator: "&") {
            let parts = option.split(separator: "=", maxSplits: 1)
            guard parts.count == 2, seen.insert(parts[0]).inserted else {
                throw ValidationError("\(option): give each option once, as NAME=VALUE")
            }
            do {
                try read(parts[0], String(parts[1]))
            } catch {
                throw ValidationError("\(option): \(error)")
            }
        }
    }

    private mutating func read(_ name: Substring, _ value: String) throws {
        switch name {
        case "gpus": resources.append(try .parse("gpu=\(value)"))
        case "memory": resources.append(try .parse("memory=\(value)"))
        case "resources":
            resources += try value.split(separator: ",").map {
                try .parse(String($0.map { $0 == ":" ? "=" : $0 }))
            }
        case "python": python = value
        case "cooldown": cooldown = Double(try Seconds.parse(value, least: 0.1).nanoseconds) / 1e9
        case "listen", "connect":
            let address = value.hasPrefix("tcp://") ? value : "tcp://\(value)"
            guard HostAndPort.parse(String(address.dropFirst(6))) != nil else {
                throw ValidationError("give HOST:PORT")
            }
            if name == "listen" { listen = address } else { connect = address }
        default:
            throw ValidationError(
                "the options are gpus, memory, resources, python, cooldown, listen and connect")
        }
    }

    /// - Parameters:
    ///   - options: of `isthmus worker`. The node adds where it connects, and the keys that it is given.
    ///   - ownPython: on this machine, for the engine's client.
    func pool(
        name: String, slots: Int, offer: ExpectedOffer, options: [String], connect: String?,
        ownPython: String?
    ) throws -> NodePool {
        guard let ownPython = try PythonChoice.find(ownPython) else {
            throw ValidationError("no Python was found for the client of \(kind): set ISTHMUS_PYTHON")
        }
        let label = ExpectedOffer.label(ofEngine: kind.rawValue)
        let (options, scheduler) = (options + ["--label=\(label)"], connect ?? "tcp://scheduler:7077")
        let getsKeys = scheduler.hasPrefix("tcp:") && !options.contains("--keys")
        let complete = options + ["--connect", scheduler] + (getsKeys ? ["--keys", "worker.key"] : [])
        do {
            try Repetition.check(complete)
            _ = try Worker.parse(complete)
        } catch {
            throw ValidationError(Worker.message(for: error))
        }
        let settings = EngineSettings(
            address: text, options: options, resources: offer.resources, connect: connect)
        var offer = offer
        offer.labels.append(label)
        // A node then has its share of a machine, which only shows when it has joined.
        if offer.resources["memory"] == 0 { offer.resources["memory"] = Limits.resourceAmountMax }
        return NodePool(
            name: name, kind: kind, provider: EngineProvider(settings, python: ownPython), slots: slots,
            offer: offer, options: options)
    }
}
