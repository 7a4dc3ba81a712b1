// A handle identifies an entry in one of the core's tables by its row and its generation. The tables reuse
// rows, so a row alone could refer to the wrong task. The generation grows with each reuse, which makes old
// handles invalid. Servers keep their own arrays with the same `index`.

import TaskModel

/// Identifies a task.
package struct TaskHandle: Hashable, Sendable, BitwiseCopyable {
    /// Dense, so it can be used to index arrays of the server. It is less than the largest number of tasks
    /// that existed at the same time.
    package let index: UInt32
    package let generation: UInt32

    package init(index: UInt32, generation: UInt32) {
        self.index = index
        self.generation = generation
    }
}

/// Identifies the session of a client.
package struct SessionHandle: Hashable, Sendable, BitwiseCopyable {
    package let index: UInt32
    package let generation: UInt32

    package init(index: UInt32, generation: UInt32) {
        self.index = index
        self.generation = generation
    }
}

/// Identifies the session of a worker.
package struct WorkerHandle: Hashable, Sendable, BitwiseCopyable {
    package let index: UInt32
    package let generation: UInt32

    package init(index: UInt32, generation: UInt32) {
        self.index = index
        self.generation = generation
    }
}

/// What a task requires of its worker ("python 3.11 by pickle", "swift:tokenize"). The server assigns small
/// dense numbers from 0. The core only compares them.
package struct RequirementID: TableIndex, Comparable {
    package let rawValue: UInt32

    package init(_ rawValue: UInt32) { self.rawValue = rawValue }

    package static func < (left: RequirementID, right: RequirementID) -> Bool {
        left.rawValue < right.rawValue
    }
}

/// Identifies a function for the estimation of run times. The server assigns small dense numbers from 0. It
/// may reuse a number after `Event.functionForgotten`.
package struct FunctionKey: TableIndex {
    package let rawValue: UInt32

    package init(_ rawValue: UInt32) { self.rawValue = rawValue }
}

// Inside the core, only rows are used.

extension TaskHandle {
    var row: TaskRow { TaskRow(index) }
    init(_ row: TaskRow, generation: UInt32) { self.init(index: row.rawValue, generation: generation) }
}

extension SessionHandle {
    var row: SessionRow { SessionRow(index) }
    init(_ row: SessionRow, generation: UInt32) { self.init(index: row.rawValue, generation: generation) }
}

extension WorkerHandle {
    var row: WorkerRow { WorkerRow(index) }
    init(_ row: WorkerRow, generation: UInt32) { self.init(index: row.rawValue, generation: generation) }
}
