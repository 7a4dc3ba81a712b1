// Words about backends that the scheduler, its clients and the protocol share.
//
// A backend is a group of workers that run tasks in the same way: the cluster's own workers (`native`), or
// those that represent another engine, such as Ray.

/// What kind of work a function does, as its client declares it. The scheduler uses it while it has not
/// measured the function.
package enum WorkKind: UInt8, Sendable, BitwiseCopyable, CaseIterable {
    case unknown = 0
    case cpu, io, dataframe, ml, background, latency, gpu
}

/// Why an attempt ran on its backend. The raw values are used on the wire.
package enum BackendReason: UInt8, Sendable, BitwiseCopyable, CaseIterable {
    /// No other backend could run the task.
    case onlyPossible = 0
    /// The client asked for it.
    case requested = 1
    /// The rule for this kind of work. Nothing was measured yet.
    case ruled = 2
    /// It had the least expected time.
    case cheapest = 3
    /// To measure how long the function takes there.
    case exploration = 4
    /// The backend that the client asked for was away.
    case fallback = 5
    /// Those with a shorter expected time were full, or were resting after failures.
    case othersBusy = 6
}

/// The backend of an attempt and the reason for it, in one byte, as in the head of an outcome.
package struct BackendChoice: Hashable, Sendable, BitwiseCopyable {
    package var rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// - Parameter backend: 0 for `native`, and at most `Limits.backendsMax`.
    package init(_ backend: UInt8, _ reason: BackendReason) {
        rawValue = backend & 15 | reason.rawValue << 4
    }

    package static let native = BackendChoice(rawValue: 0)

    package var backend: UInt8 { rawValue & 15 }
    /// Nil if the byte is malformed.
    package var reason: BackendReason? { BackendReason(rawValue: rawValue >> 4) }
}
