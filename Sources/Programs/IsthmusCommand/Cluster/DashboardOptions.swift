internal import ArgumentParser
internal import Dashboard
internal import LocalCluster

struct DashboardOptions: ParsableArguments {
    static let usualPort = 7080

    @Flag(
        help: ArgumentHelp(
            "Serve the dashboard, /metrics, /healthz and /readyz on 127.0.0.1:\(usualPort), "
                + "or on a free port if that is taken."))
    var dashboard = false

    @Option(
        help: ArgumentHelp(
            "Serve them on this address. Any but a loopback address needs TLS and a file of tokens.",
            valueName: "host:port"))
    var dashboardListen: String?

    @Option(help: ArgumentHelp("PEM file with the dashboard's certificate chain.", valueName: "file"))
    var dashboardCertificate: String?
    @Option(help: ArgumentHelp("PEM file with the dashboard's private key.", valueName: "file"))
    var dashboardKey: String?

    @Option(
        help: ArgumentHelp(
            "File of mode 0600 with one or two tokens that may also cancel, drain and silence. "
                + "Without any file, tokens are generated and printed.", valueName: "file"))
    var dashboardTokens: String?
    @Option(help: ArgumentHelp("The same for tokens that may only read.", valueName: "file"))
    var dashboardReadTokens: String?

    @Option(
        help: ArgumentHelp(
            "A name or IP address by which browsers reach the dashboard; may be repeated.", valueName: "name")
    )
    var dashboardHost: [String] = []

    var isWanted: Bool { dashboard || dashboardListen != nil }
    var hasTokenFile: Bool { dashboardTokens != nil || dashboardReadTokens != nil }

    func validate() throws {
        let given = [
            ("certificate", dashboardCertificate, "a PEM file"), ("key", dashboardKey, "a PEM file"),
            ("tokens", dashboardTokens, "a file"), ("read-tokens", dashboardReadTokens, "a file"),
            ("host", dashboardHost.first, "a name"),
        ]
        for (name, value, what) in given where value != nil {
            try OptionChecks.text(value, "--dashboard-\(name)", what)
            if !isWanted {
                throw ValidationError("--dashboard-\(name) needs --dashboard or --dashboard-listen")
            }
        }
        guard (dashboardCertificate == nil) == (dashboardKey == nil) else {
            throw ValidationError("--dashboard-certificate and --dashboard-key go together")
        }
        for name in dashboardHost where !Self.isHostName(name) {
            throw ValidationError(
                "--dashboard-host \(name): give a name or an IP address, without scheme, port or brackets"
            )
        }
        guard let dashboardListen else { return }
        guard let (host, _) = HostAndPort.parse(dashboardListen) else {
            throw ValidationError("--dashboard-listen \(dashboardListen): give HOST:PORT")
        }
        guard DashboardSettings.isLoopback(host) || dashboardKey != nil && hasTokenFile else {
            throw ValidationError(
                "--dashboard-listen \(dashboardListen) can be reached from other machines, so it needs "
                    + "--dashboard-certificate, --dashboard-key, and --dashboard-tokens or "
                    + "--dashboard-read-tokens; or use --dashboard and an ssh tunnel")
        }
    }

    /// An embedded cluster has no command line, and a JupyterHub can set a variable for all its users.
    func publicHosts() throws -> [String] {
        guard dashboardHost.isEmpty, let text = ClusterPlaces.environment("ISTHMUS_DASHBOARD_HOST") else {
            return dashboardHost
        }
        let names = text.split { $0 == "," || $0.isWhitespace }.map(String.init)
        guard names.allSatisfy(Self.isHostName) else {
            throw CommandFailure(
                "ISTHMUS_DASHBOARD_HOST=\(text): give names or IP addresses, without scheme, port or brackets"
            )
        }
        return names
    }

    /// An IPv6 address has several colons, and a port only one.
    private static func isHostName(_ name: String) -> Bool {
        !name.isEmpty && name.count(where: { $0 == ":" }) != 1
            && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || ".-_:".contains($0)) }
    }
}
