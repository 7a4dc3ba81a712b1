internal import ArgumentParser
internal import ControlAPI
internal import ControlServer
internal import FoundationEssentials
internal import GRPCCore
internal import Inspection
internal import LocalCluster
internal import PlainControl
internal import Posix
internal import Wire

/// Options that select the cluster for a command.
struct ControlOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Control socket or cluster directory, or https://HOST:PORT.",
            discussion: "Default: ISTHMUS_CONTROL, else the only running cluster of this user.",
            valueName: "path|url"))
    var control: String?

    @Option(
        help: ArgumentHelp(
            "File with the token for an https address. Default: ISTHMUS_TOKEN_FILE.", valueName: "file"))
    var tokenFile: String?

    @Option(
        help: ArgumentHelp(
            "PEM file of the certificates to trust at an https address. Default: ISTHMUS_CONTROL_AUTHORITY, "
                + "else those of the system.", valueName: "file"))
    var authority: String?

    func validate() throws {
        try OptionChecks.text(control, "--control", "the path of a control socket, or https://HOST:PORT")
        try OptionChecks.text(tokenFile, "--token-file", "a file with a token")
        try OptionChecks.text(authority, "--authority", "a PEM file")
    }

    /// Connects to the scheduler and runs `body`. Errors are converted to messages for the user.
    func withCluster<Result: Sendable>(
        _ body: @Sendable @escaping (ClusterCalls) async throws -> Result
    ) async throws -> Result {
        let address = try address()
        do {
            switch address {
            case .api(let address):
                let client = ControlClient(address)
                let metadata = client.metadata
                return try await client.withAllCalls { calls, services in
                    if let why = try await client.protocolMismatch(calls) { throw CommandFailure(why) }
                    return try await body(ClusterCalls(calls: calls, services: services, metadata: metadata))
                }
            case .plain(let path):
                let client = PlainControlClient(path: path)
                let views = [StackReport.view { try await client.call($0, verb: $1, name: $2).value }]
                return try await client.withAllCalls(views: views) { calls, services in
                    try await body(
                        ClusterCalls(
                            calls: calls, services: services, metadata: [:], onlyViews: views.map(\.name)))
                }
            }
        } catch let error as RPCError {
            throw failure(error, at: address)
        }
    }

    /// The address for clients of a cluster on this machine. Its socket is beside the control socket.
    func schedulerAddress() throws -> String {
        guard let path = try address().socket, let slash = path.lastIndex(of: "/") else {
            throw CommandFailure(
                "this command asks the scheduler as a client, which an https address does not allow: give "
                    + "--scheduler tcp://HOST:PORT and --keys FILE", code: .usage)
        }
        return ClusterPlaces.schedulerAddress(in: String(path[..<slash]))
    }

    private func address() throws -> ClusterAddress {
        if let given = control ?? ClusterPlaces.environment("ISTHMUS_CONTROL") { return try parse(given) }
        return try LocalClusters.only()
    }

    private func parse(_ text: String) throws -> ClusterAddress {
        if text.hasPrefix("https://") { return .api(try https(String(text.dropFirst("https://".count)))) }
        if text.contains("://") && !text.hasPrefix("unix://") {
            throw CommandFailure(
                "control address \"\(text)\": give the path of a control socket, or https://HOST:PORT",
                code: .usage)
        }
        var path = ClusterPlaces.absolute(text.hasPrefix("unix://") ? String(text.dropFirst(7)) : text)
        guard let found = LocalClusters.at(path) else {
            if ClusterPlaces.isFolder(path) { path = ClusterPlaces.controlSocket(in: path) }
            throw CommandFailure(
                "no scheduler listens at \(path); start one with `isthmus up --directory DIR`, or see which "
                    + "run under \(ClusterFolder.path)", code: .noCluster)
        }
        path = found.socket ?? path
        for (option, value) in [("--token-file", tokenFile), ("--authority", authority)] where value != nil {
            throw CommandFailure(
                "\(option) is for https addresses, and \(path) is a socket of this machine: leave it out",
                code: .usage)
        }
        return found
    }

    private func https(_ rest: String) throws -> ControlAddress {
        guard let (host, port) = HostAndPort.parse(rest) else {
            throw CommandFailure("\"https://\(rest)\" is not https://HOST:PORT", code: .usage)
        }
        guard let file = tokenFile ?? ClusterPlaces.environment("ISTHMUS_TOKEN_FILE") else {
            throw CommandFailure(
                "an https address needs a token: give --token-file FILE or ISTHMUS_TOKEN_FILE", code: .usage)
        }
        do throws(BearerTokens.Problem) {
            return .https(
                host: host, port: port,
                authority: (authority ?? ClusterPlaces.environment("ISTHMUS_CONTROL_AUTHORITY"))
                    .map(ClusterPlaces.absolute),
                token: try BearerTokens.first(in: file))
        } catch {
            throw CommandFailure("\(error)")
        }
    }

    private func failure(_ error: RPCError, at address: ClusterAddress) -> CommandFailure {
        let place =
            switch address {
            case .api(.unix(let path)), .plain(let path): path
            case .api(.https(let host, let port, _, _)): "https://\(host):\(port)"
            }
        if error.code == .deadlineExceeded {
            return CommandFailure("the scheduler at \(place) did not answer in time; try again")
        }
        // Only the text of the cause distinguishes this from a scheduler that cannot be reached.
        if error.code == .unavailable, let cause = error.cause, "\(cause)".contains("CERTIFICATE_VERIFY") {
            return CommandFailure(
                "the certificate of \(place) is not trusted: give --authority FILE or "
                    + "ISTHMUS_CONTROL_AUTHORITY, a PEM file of certificates to trust")
        }
        // If the connection fails, the transport reports an error of its own, with the reason as its cause.
        if error.code == .unavailable, let cause = error.cause, !(cause is RPCError) {
            return CommandFailure(
                "no scheduler answers at \(place): \(error.message) (\(cause))", code: .noCluster)
        }
        return CommandFailure(error.message, code: error.code == .invalidArgument ? .usage : .failure)
    }
}

/// The calls of one connection, with their metadata and options.
struct ClusterCalls: Sendable {
    let calls: any Isthmus_Control_V1_Control.ClientProtocol
    let services: any Isthmus_Broker_V1_Services.ClientProtocol
    let metadata: Metadata
    /// The views of a cluster of IsthmusEmbedded; nil for a cluster that has all.
    var onlyViews: [String]?
    var options: CallOptions { ControlClient.options }
}
