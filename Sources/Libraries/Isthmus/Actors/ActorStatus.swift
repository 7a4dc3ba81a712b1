import Wire

/// What the scheduler knows of a living actor.
public struct ActorStatus: Sendable, Hashable {
    /// A handle for its calls.
    public let actor: RemoteActor
    /// Nil if it has none.
    public let name: String?
    /// False while it waits for a worker, or its constructor runs.
    public let isRunning: Bool
    /// The name of its worker, or else that worker's session id; nil if it has none.
    public let worker: String?
    /// How often it has been restarted.
    public let restarts: Int
    /// How many calls may run at once.
    public let concurrency: Int
    /// The calls that the scheduler has not yet sent to its worker.
    public let waitingCalls: Int
    /// The calls that its worker has.
    public let runningCalls: Int
    /// The calls that have ended.
    public let endedCalls: Int

    /// Reads a row of the service `actors`.
    init(_ row: NeutralValue, client: Client) throws {
        func number(_ key: String) -> Int { if case .int(let number)? = row[key] { Int(number) } else { 0 } }
        let about = try ActorAbout(text: row["about"]?.string ?? "")
        actor = RemoteActor(id: row["id"]?.string ?? "", about: about, boundClient: client)
        name = row["name"]?.string.flatMap { $0.isEmpty ? nil : $0 }
        (isRunning, worker) = (row["state"]?.string == "running", row["worker"]?.string)
        (restarts, concurrency, endedCalls) = (number("restarts"), number("concurrency"), number("calls"))
        (waitingCalls, runningCalls) = (number("waiting_calls"), number("running_calls"))
    }
}
