internal import NIOCore

/// Where the dashboard listens, and whom it lets in.
package struct DashboardSettings: Sendable {
    package enum Role: Sendable { case reader, `operator` }

    package let host: String
    /// The first that is free is used. 0 lets the system choose.
    package let ports: [Int]
    /// PEM files.
    package var tls: (certificate: String, key: String)?
    /// The names under which browsers reach it, besides `host` and those of the loopback interface.
    package var publicHosts: [String] = []
    /// Nil for a token that is not valid.
    let role: @Sendable (_ token: String) -> Role?

    package init(host: String, ports: [Int], role: @escaping @Sendable (String) -> Role?) {
        (self.host, self.ports, self.role) = (host, ports, role)
    }

    package static func isLoopback(_ host: String) -> Bool {
        guard let address = (try? SocketAddress(ipAddress: host, port: 0))?.ipAddress else {
            return host == "localhost"
        }
        return address == "::1" || address.hasPrefix("127.")
    }

    func url(port: Int) -> String {
        let name = publicHosts.first ?? (["0.0.0.0", "::"].contains(host) ? "localhost" : host)
        // The public name of a loopback address is that of a proxy, whose port is not known here.
        let shown = Self.isLoopback(host) ? host : name
        return "\(tls == nil ? "http" : "https")://\(shown.contains(":") ? "[\(shown)]" : shown):\(port)/"
    }

    /// Another site can point its own name at this address. Ports are ignored, because tunnels change them.
    func isOwn(host authority: String) -> Bool {
        let name = Self.name(in: authority)
        return Self.isLoopback(name) || name == host.lowercased() || publicHosts.contains(name)
    }

    /// A page on another port of the same machine is foreign.
    /// - Parameter isSame: whether the request is known to have gone to that origin. `Host` cannot tell if a
    ///   proxy has changed its port.
    func isOwn(origin: String, host authority: String, isSame: Bool) -> Bool {
        guard let scheme = ["http://", "https://"].first(where: origin.hasPrefix) else { return false }
        let source = origin.dropFirst(scheme.count).lowercased()
        if isSame || source == authority.lowercased() { return isOwn(host: source) }
        // A proxy may replace `Host`.
        return publicHosts.contains(Self.name(in: source))
            && Self.name(in: source) != Self.name(in: authority)
    }

    private static func name(in authority: String) -> String {
        authority.hasPrefix("[")
            ? authority.dropFirst().prefix { $0 != "]" }.lowercased()
            : authority.prefix { $0 != ":" }.lowercased()
    }
}

/// What machines ask for.
package struct Probes: Sendable {
    /// Nil if all is well.
    package typealias Problem = @Sendable () async -> String?
    package typealias Scrape = @Sendable () -> (text: String, contentType: String)

    let health, readiness: Problem
    let scrape: Scrape

    package init(health: @escaping Problem, readiness: @escaping Problem, scrape: @escaping Scrape) {
        (self.health, self.readiness, self.scrape) = (health, readiness, scrape)
    }
}

/// Why the dashboard cannot start, and what to do.
package struct DashboardError: Error, CustomStringConvertible {
    package let description: String
}
