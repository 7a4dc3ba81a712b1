internal import ArgumentParser
internal import Isthmus
internal import LocalCluster
internal import Posix

/// Options of the commands that ask the scheduler as a client does, instead of through the control API.
struct ClientOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The scheduler, or a leader and its standbys separated by commas.",
            discussion: "Default: the socket beside the control socket.", valueName: "addresses"))
    var scheduler: String?

    @Option(help: ArgumentHelp("A client's key file, for tcp addresses.", valueName: "file"))
    var keys: String?

    /// A person waits for the command, so it gives up much sooner than a program.
    private static let reconnectTimeout = Duration.seconds(30)

    func validate() throws {
        try OptionChecks.text(scheduler, "--scheduler", "tcp://HOST:PORT or ipc:///PATH/scheduler.ipc")
        try OptionChecks.text(keys, "--keys", "the client.key that `isthmus keys` made")
        let isTCP = scheduler?.hasPrefix("tcp://") == true
        if isTCP && keys == nil {
            throw ValidationError("--scheduler needs --keys FILE: the client.key that `isthmus keys` made")
        }
        if !isTCP && keys != nil {
            throw ValidationError("--keys is for --scheduler tcp://HOST:PORT: leave it out")
        }
    }

    /// Runs `body` with a client that leaves nothing in the store. Errors become messages for the user.
    func withClient<Result>(
        of cluster: ControlOptions, _ body: (Client) async throws -> Result
    ) async throws -> Result {
        let address = try scheduler ?? cluster.schedulerAddress()
        let client: Client
        do {
            client = try await Client(
                connecting: address, keys: keys, reconnectTimeout: Self.reconnectTimeout, durability: .memory)
        } catch IsthmusError.connection(let text) {
            throw CommandFailure(text, code: .noCluster)
        }
        // A client waits for the store without a deadline, so the person is told what it waits for.
        let watch = Task { [scheduler] in
            guard scheduler == nil else { return }
            let trouble = try? await cluster.withCluster { try await $0.waitForTroubleOfStore() }
            if let trouble { try? Screen.show(Array("isthmus: \(trouble)\n".utf8), on: .error) }
        }
        defer { watch.cancel() }
        do {
            let result = try await body(client)
            await client.close()
            return result
        } catch {
            await client.close()
            switch error as? IsthmusError {
            case .invalidOptions(let text): throw CommandFailure(text)
            case .sessionLost: throw CommandFailure("the scheduler at \(address) was lost; try again")
            default: throw error
            }
        }
    }
}
