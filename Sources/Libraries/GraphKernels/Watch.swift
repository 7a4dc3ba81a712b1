/// Why a kernel has no result.
package enum KernelError: Error, Equatable {
    /// The caller has asked it to stop.
    case stopped
    /// The input is not acceptable. The text says why, and what to do.
    case refused(String)
    /// An edge is not acceptable. The caller names it by the user's ids, and continues the sentence with
    /// `problem`, for example "has the negative weight -1.0".
    case edge(source: Int, target: Int, problem: String)
    /// An edge is given with two weights, and there is no rule for that.
    case repeatedEdge(source: Int, target: Int, first: Double, second: Double)
}

/// Lets the caller of a long kernel see its progress and stop it.
package struct Watch {
    /// About a millisecond of work: a report then costs nothing, and a stop is still prompt.
    private static var stepsPerReport: Int { 1 << 18 }

    private let report: (_ done: Int) -> Bool
    private var steps = 0
    private var done = 0

    /// `report` gets the number of finished units, and returns whether the kernel should go on.
    package init(report: @escaping (_ done: Int) -> Bool = { _ in true }) {
        self.report = report
    }

    /// Counts work, in edges or nodes visited. Call it for each row, or less often.
    @inline(__always)
    package mutating func worked(_ count: Int) throws(KernelError) {
        steps &+= count &+ 1
        if steps >= Self.stepsPerReport { try finished(0) }
    }

    /// Counts the units in which the kernel shows progress, such as sources or rounds.
    @inline(never)
    package mutating func finished(_ units: Int = 1) throws(KernelError) {
        steps = 0
        done += units
        guard report(done) else { throw .stopped }
    }
}
