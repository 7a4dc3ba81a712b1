public import FoundationEssentials
import Synchronization

/// Carries context, such as a trace, from the code that submits a task or puts a message to the code that
/// handles it, in either language. See `TaskHooks.add`.
public protocol TaskHook: Sendable {
    /// Called in the Swift task that submits or puts. Nothing is sent unless a hook adds a header.
    func inject(into headers: inout [String: String])

    /// Called for each attempt that has headers, and by `QueueMessage.withContext`. It must call `body` once.
    nonisolated(nonsending) func around<Value: Sendable>(
        _ arrival: Arrival, _ body: nonisolated(nonsending) () async throws -> Value
    ) async throws -> Value
}

/// An attempt of a task, or a delivery of a message, with the context of its sender.
public struct Arrival: Sendable {
    /// What the sender's hooks have injected.
    public let headers: [String: String]
    /// The name of the task or its function; for a consumer, that of the queue.
    public let name: String
    /// The id of the task; nil for a consumer.
    public let task: String?
    /// The queue into which the message was put; nil if there is no message.
    public let queue: String?
    /// The number of the attempt or the delivery, from 1.
    public let attempt: Int
    /// When it was submitted or put, by the sender's clock.
    public let sent: Date
}

/// The hooks of this process.
public enum TaskHooks {
    private static let hooks = ClientMutex<[any TaskHook]>([])
    /// Spares a program without hooks the lock.
    private static let hasAny = Atomic(false)

    /// Adds a hook for all clients and tasks of this process, in place of an earlier one of its type. The
    /// first is the outermost. A program with functions calls this before `TaskRegistry.main`.
    public static func add(_ hook: some TaskHook) {
        let added: any TaskHook = hook
        hooks.withLock { hooks in
            releaseOutsideLocks(hooks)
            hooks = hooks.filter { type(of: $0) != type(of: added) } + [added]
        }
        hasAny.store(true, ordering: .releasing)
    }

    /// Removes the hook of this type, if there is one.
    public static func remove(_ kind: any TaskHook.Type) {
        hooks.withLock { hooks in
            releaseOutsideLocks(hooks)
            hooks.removeAll { type(of: $0) == kind }
        }
    }

    static var all: [any TaskHook] { hasAny.load(ordering: .acquiring) ? hooks.withLock { $0 } : [] }

    nonisolated(nonsending) static func run<Value: Sendable>(
        _ arrival: Arrival?, in hooks: ArraySlice<any TaskHook> = all[...],
        _ body: nonisolated(nonsending) () async throws -> Value
    ) async throws -> Value {
        guard let arrival, let hook = hooks.first else { return try await body() }
        return try await hook.around(arrival) { try await run(arrival, in: hooks.dropFirst(), body) }
    }
}

extension QueueMessage {
    /// Runs `body` inside the hooks, with the context in which the message was put.
    nonisolated(nonsending) public func withContext<Result: Sendable>(
        _ body: nonisolated(nonsending) () async throws -> Result
    ) async throws -> Result {
        try await TaskHooks.run(envelope?.arrival(at: hold.queue.name, task: nil, attempt: deliveries), body)
    }
}
