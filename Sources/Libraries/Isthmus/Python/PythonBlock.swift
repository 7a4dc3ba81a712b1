import Synchronization

/// The body of a `with` or of a closure, as the Swift tasks inside it know it. Each request names its block,
/// from which Python knows its context variables, and whether it has to wait.
final class PythonBlock: Sendable {
    @TaskLocal static var current: PythonBlock?

    let number: Int
    /// The queue of its callers. They must not wait behind those that wait for this block to end.
    let turns: PythonTurns
    private let outer = PythonBlock.current
    /// Those of its process.
    private let holds: PythonHolds
    /// The Swift task whose calls run in the asyncio task of the block. Its child tasks run beside that.
    private let owner: Int?
    /// Whether it has the interpreter to itself.
    private let isExclusive: Bool
    private let isOpen = Atomic(true)

    init(_ number: Int, of process: PythonProcess, isOwned: Bool, isExclusive: Bool) {
        self.number = number
        self.isExclusive = isExclusive
        holds = process.holds
        owner = isOwned ? currentTaskIdentity() : nil
        turns = isExclusive ? PythonTurns() : PythonBlock.innermost(of: process)?.turns ?? process.holds.turns
        if isExclusive { holds.beginBlock() }
    }

    var isOfCurrentTask: Bool { owner != nil && owner == currentTaskIdentity() }

    /// A Swift task that outlives the block belongs to the one around it from now on.
    func close() { if isOpen.exchange(false, ordering: .relaxed), isExclusive { holds.endBlock() } }

    static func innermost(of process: PythonProcess) -> PythonBlock? { current?.innermost(of: process) }

    /// The first open block of a process, among this one and those around it.
    func innermost(of process: PythonProcess) -> PythonBlock? {
        sequence(first: self, next: \.outer).first {
            $0.holds === process.holds && $0.isOpen.load(ordering: .relaxed)
        }
    }
}

/// The number of the running Swift task. Its hash would not do, because a later task may get its address.
///
/// This is safe: `UnsafeCurrentTask` is one reference to the job, which does not leave the closure.
func currentTaskIdentity() -> Int? {
    unsafe withUnsafeCurrentTask { task in
        unsafe task.map {
            unsafe Int(truncatingIfNeeded: number(ofJob: unsafeBitCast($0, to: UnownedJob.self)))
        }
    }
}

/// A part of the runtime's ABI, which the standard library shows only in the description of a job.
@_silgen_name("swift_task_getJobTaskId") private func number(ofJob job: UnownedJob) -> UInt64
