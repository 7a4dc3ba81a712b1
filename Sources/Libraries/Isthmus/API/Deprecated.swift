// Names of an earlier release. `Argument` is not among them: in a program that also imports ArgumentParser,
// it would make `@Argument` ambiguous.

/// The function that a task calls.
@available(*, deprecated, renamed: "TaskFunction")
public typealias Function = TaskFunction

/// How a task ended, without its value.
@available(*, deprecated, renamed: "TaskOutcome")
public typealias Outcome = TaskOutcome

extension Client {
    /// Starts a cluster on this machine that lives as long as the client.
    @available(*, deprecated, renamed: "makeEmbedded(slots:python:swiftExecutable:binary:)")
    public static func embedded(
        slots: Int, python: String? = nil, swiftExecutable: String? = nil, binary: String? = nil
    ) async throws(IsthmusError) -> Client {
        do {
            return try await makeEmbedded(
                slots: slots, python: python, swiftExecutable: swiftExecutable, binary: binary)
        } catch {
            // The only other error is `CancellationError`, which this function reported as `closed`.
            throw error as? IsthmusError ?? .closed
        }
    }
}

extension TaskOptions.Retries {
    /// The longest delay.
    @available(*, deprecated, renamed: "maxBackoff")
    public var backoffMax: Duration? {
        get { maxBackoff }
        set { maxBackoff = newValue }
    }

    /// Makes a retry policy.
    @available(*, deprecated, renamed: "init(_:backoff:maxBackoff:only:)")
    public init(_ count: Int, backoff: Duration? = nil, backoffMax: Duration?, only: [String] = []) {
        self.init(count, backoff: backoff, maxBackoff: backoffMax, only: only)
    }
}
