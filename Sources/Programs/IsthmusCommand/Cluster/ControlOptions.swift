internal import ArgumentParser
internal import ControlAPI
internal import ControlServer
internal import FoundationEssentials
internal import GRPCCore
internal import LocalCluster
internal import Posix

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
        let client = ControlClient(address)
        let metadata = client.metadata
        do {
            return try await client.withAllCalls { calls, services in
                try await body(ClusterCalls(calls: calls, services: services, metadata: metadata))
            }
        } catch let error as RPCError {
            throw failure(error, at: address)
        }
    }

    /// The address for clients of a cluster on this machine. Its socket is beside the control socket.
    func schedulerAddress() throws -> String {
        guard case .unix(let path) = try address(), let slash = path.lastIndex(of: "/") else {
            throw CommandFailure(
                "this command asks the scheduler as a client, which an https address does not allow: give "
                    + "--scheduler tcp://HOST:PORT and --keys FILE", code: .usage)
        }
        return ClusterPlaces.schedulerAddress(in: String(path[..<slash]))
    }

    private func address() throws -> ControlAddress {
        if let given = control ?? ClusterPlaces.environment("ISTHMUS_CONTROL") { return try parse(given) }
        let live = ClusterPlaces.liveControlSockets()
        if live.count == 1 { return .unix(path: live[0]) }
        if live.isEmpty {
            throw CommandFailure(
                "no cluster runs under \(ClusterFolder.path); start one with `isthmus up`, or name one with "
                    + "--control PATH or ISTHMUS_CONTROL", code: .noCluster)
        }
        throw CommandFailure(
            "several clusters run here; choose one with --control PATH or ISTHMUS_CONTROL:\n"
                + live.map { "  \($0)" }.joined(separator: "\n"), code: .noCluster)
    }

    private func parse(_ text: String) throws -> ControlAddress {
        if text.hasPrefix("https://") { return try https(String(text.dropFirst("https://".count))) }
        if text.contains("://") && !text.hasPrefix("unix://") {
            throw CommandFailure(
                "control address \"\(text)\": give the path of a control socket, or https://HOST:PORT",
                code: .usage)
        }
        var path = ClusterPlaces.absolute(text.hasPrefix("unix://") ? String(text.dropFirst(7)) : text)
        if ClusterPlaces.isFolder(path) { path = ClusterPlaces.controlSocket(in: path) }
        guard UnixListener.isServed(path: path) else {
            throw CommandFailure(
                "no scheduler listens at \(path); start one with `isthmus up --directory DIR`, or see which "
                    + "run under \(ClusterFolder.path)", code: .noCluster)
        }
        for (option, value) in [("--token-file", tokenFile), ("--authority", authority)] where value != nil {
            throw CommandFailure(
                "\(option) is for https addresses, and \(path) is a socket of this machine: leave it out",
                code: .usage)
        }
        return .unix(path: path)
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

    private func failure(_ error: RPCError, at address: ControlAddress) -> CommandFailure {
        let place =
            switch address {
            case .unix(let path): path
            case .https(let host, let port, _, _): "https://\(host):\(port)"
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
    let calls: ControlClient.Calls
    let services: ControlClient.ServiceCalls
    let metadata: Metadata
    var options: CallOptions { ControlClient.options }
}
