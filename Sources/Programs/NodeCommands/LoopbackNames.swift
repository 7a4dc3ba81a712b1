internal import LocalCluster
internal import Logging
internal import Posix
package import WorkerServer

/// Debian and Ubuntu write a machine's own name into /etc/hosts as 127.0.1.1. Whoever gives that name means
/// the network, and gets a port that only this machine can reach. It is not opened more widely on a guess.
package enum LoopbackNames {
    package static func check(listening address: String?, _ option: String, takesWildcard: Bool = true) {
        let cure = "give this machine's address in the network" + (takesWildcard ? " or 0.0.0.0" : "")
        check(address, option, so: "other machines cannot connect", cure: cure)
    }

    package static func check(_ worker: WorkerConfiguration) {
        switch worker.transfers {
        case .relayed: break
        case .at(let host, let port):
            check(listening: "tcp://\(host):\(port)", "--transfer-listen", takesWildcard: false)
        case .automatic:
            guard worker.scheduler.hasPrefix("tcp://") else { return }
            check(
                String(worker.scheduler.prefix { $0 != "," }), "--connect",
                so: "other machines get this worker's large values and caches only through the scheduler",
                cure: "give --transfer-listen with this machine's address in the network")
        }
    }

    /// - Parameter address: a host, with or without a scheme and a port.
    package static func check(_ address: String?, _ option: String, so consequence: String, cure: String) {
        guard let address, let place = address.split(separator: "/").last.map(String.init) else { return }
        let host = HostAndPort.parse(place)?.host ?? place
        guard let number = loopback(behind: host) else { return }
        let fact = "\(option) \(address): on this machine, \(host) is the loopback address \(number)"
        Logger(label: "isthmus").warning("\(fact), so \(consequence); \(cure), or correct /etc/hosts")
    }

    /// Nil also for a number and for a name such as `localhost`, which say what they mean.
    private static func loopback(behind host: String) -> String? {
        let plain: Set<Substring> = ["localhost", "localhost4", "localhost6", "loopback"]
        guard host != "*", !host.contains(":"), addressFamily(of: host) == nil,
            plain.isDisjoint(with: host.lowercased().split { ".-".contains($0) }),
            let number = Machine.address(of: host), number.hasPrefix("127.")
        else { return nil }
        return number
    }
}
