internal import ControlServer
internal import Dashboard
internal import Inspection
internal import LocalCluster
internal import Logging
internal import Monitor
internal import Synchronization

/// The dashboard of a scheduler's process, with its tokens.
struct DashboardPart: Sendable {
    let server: DashboardServer
    private let operators, readers: Tokens?

    init?(_ options: DashboardOptions, views: [View], monitor: ClusterMonitor, isEmbedded: Bool) throws {
        guard options.isWanted else { return nil }
        let operators = options.hasTokenFile ? try options.dashboardTokens.map(Tokens.init) : Tokens()
        let readers = options.hasTokenFile ? try options.dashboardReadTokens.map(Tokens.init) : Tokens()
        (self.operators, self.readers) = (operators, readers)
        let address = options.dashboardListen.flatMap(HostAndPort.parse)
        let ports = address.map { [$0.port] } ?? (isEmbedded ? [0] : [DashboardOptions.usualPort, 0])
        var settings = DashboardSettings(host: address?.host ?? "127.0.0.1", ports: ports) {
            // A token that is in both files gets the lesser right.
            if readers?.admit($0) == true { return .reader }
            return operators?.admit($0) == true ? .operator : nil
        }
        settings.publicHosts = try options.publicHosts().map { $0.lowercased() }
        if let certificate = options.dashboardCertificate, let key = options.dashboardKey {
            settings.tls = (certificate, key)
        }
        let probes = Probes(
            health: { await monitor.healthProblem }, readiness: { await monitor.readinessProblem },
            scrape: { monitor.scrape() })
        server = try DashboardServer(
            settings, views: views, probes: probes, logger: Logger(label: "dashboard"))
    }

    /// Waits until it serves. Tokens from files are never shown.
    func announce(in line: inout ReadyLine) async throws {
        let url = try await server.listening()
        line.dashboard = url + (operators?.query ?? "")
        line.dashboardReadOnly = readers.map { url + $0.query }
    }
}

private final class Tokens: Sendable {
    private enum Source {
        case generated(String)
        case file(BearerTokens)
    }

    private let source: Source
    private let isBroken = Atomic(false)

    /// 128 bits from the system's generator, which is fit for secrets.
    init() { source = .generated((0..<32).map { _ in String(Int.random(in: 0..<16), radix: 16) }.joined()) }

    init(path: String) throws {
        do { source = .file(try BearerTokens(path: path)) } catch { throw CommandFailure("\(error)") }
    }

    var query: String { if case .generated(let token) = source { "?token=" + token } else { "" } }

    func admit(_ presented: String) -> Bool {
        switch source {
        case .generated(let token): return BearerTokens.areEqual(Array(token.utf8), Array(presented.utf8))
        case .file(let tokens):
            do {
                let isValid = try tokens.admit(Array(presented.utf8))
                isBroken.store(false, ordering: .relaxed)
                return isValid
            } catch {
                if !isBroken.exchange(true, ordering: .relaxed) {
                    Logger(label: "dashboard").error("\(error)")
                }
                return false
            }
        }
    }
}
