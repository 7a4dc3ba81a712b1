public import FoundationEssentials

/// Why a queue, a topic, a lock or another service has not done what was asked.
///
/// If the session with the scheduler has ended, services throw `IsthmusError.sessionLost` or `closed`.
public struct ServiceError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The kind of a failure.
    public struct Code: RawRepresentable, Sendable, Hashable {
        /// The code as the protocol has it.
        public let rawValue: String

        /// Makes a code from its name in the protocol.
        public init(rawValue: String) { self.rawValue = rawValue }

        /// A name or an argument is not allowed.
        public static let invalid = Code(rawValue: "invalid")
        /// A message has more than 8 MiB, or more than its queue may ever keep.
        public static let tooLarge = Code(rawValue: "tooLarge")
        /// The queue is at its bound, and the put did not want to wait.
        public static let full = Code(rawValue: "full")
        /// Too many calls are open, the scheduler's memory for services is used up, or its disk has failed.
        public static let limit = Code(rawValue: "limit")
        /// The caller does not hold this message, lock or subscription (any more).
        public static let lost = Code(rawValue: "lost")
        /// A reader has reached a gap: messages of a topic, or results of a batch, are gone.
        public static let missed = Code(rawValue: "missed")
        /// The attempt of the task that made the call has ended.
        public static let cancelled = Code(rawValue: "cancelled")
        /// The `timeout` has passed.
        public static let timedOut = Code(rawValue: "timedOut")
        /// The broker, or the consistency of a cache, does not offer this operation.
        public static let unsupported = Code(rawValue: "unsupported")
        /// Redis cannot be reached, or the state cannot be stored. The request may have taken effect.
        public static let unreachable = Code(rawValue: "unreachable")
    }

    /// The kind of the failure.
    public let code: Code
    /// What happened and what to do.
    public let message: String

    package init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    /// The same as `message`.
    public var description: String { message }
}

extension ServiceError: LocalizedError {
    /// The same as `message`.
    public var errorDescription: String? { message }
}
