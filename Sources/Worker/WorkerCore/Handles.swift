// Identifiers that the server and the core use for attempts, executors and functions.

package import TaskModel

/// Identifies an attempt that this worker holds. Indices are dense and reused; the generation distinguishes
/// attempts that had the same index.
package struct AttemptHandle: Hashable, Sendable, BitwiseCopyable {
    package let index: UInt32
    package let generation: UInt32

    package init(index: UInt32, generation: UInt32) {
        self.index = index
        self.generation = generation
    }
}

/// Identifies an executor. Its process may be replaced over time.
package struct ExecutorIndex: Hashable, Sendable, BitwiseCopyable {
    package let rawValue: UInt16

    package init(_ rawValue: Int) { self.rawValue = UInt16(rawValue) }

    package var int: Int { Int(rawValue) }
}

/// A place in an executor. Attempts that are sent to the same seat run one after the other, and those in
/// different seats at the same time. An executor has as many seats as its capacity.
package struct Seat: Hashable, Sendable, BitwiseCopyable {
    package let executor: ExecutorIndex
    /// Counts from 0.
    package let number: UInt16

    package init(_ executor: ExecutorIndex, _ number: Int) {
        self.executor = executor
        self.number = UInt16(number)
    }
}

/// Identifies a function of a session. The core keeps an estimate of its run time.
package typealias FunctionRow = Row<Definitions.Function>

/// Identifies a client's session among the definitions.
package typealias SessionRow = Row<Definitions.Session>
