import Wire

/// What `Client.restartAllExecutors` has brought about.
public struct RestartReport: Hashable, Sendable, Codable {
    /// The number of workers that have confirmed it.
    public let workers: Int
    /// The number of processes that these replace.
    public let executors: Int
    /// The number of their actors, which keep their processes and their code.
    public let actors: Int
    /// The workers that have not answered in time. They replace their executors when they are back.
    public let silent: [String]
    /// The workers that cannot do it: those of other engines.
    public let skipped: [String]
}

extension Client {
    /// Replaces the executors of all workers, as `isthmus restart-executors` does.
    ///
    /// Tasks that start afterwards run the code that is installed now, whoever has submitted them. Running
    /// tasks finish, and this does not wait for them. Actors keep their processes, and shipped code stays.
    ///
    /// - Throws: `IsthmusError.closed` or `sessionLost`.
    @discardableResult
    public func restartAllExecutors() async throws -> RestartReport {
        try await ServiceEndpoint(self, "executors", "all").call("restart").decoded()
    }
}
