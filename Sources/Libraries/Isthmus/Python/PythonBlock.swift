import Synchronization

/// The body of a `with` or of a closure, as the Swift tasks inside it know it. Each request names its block,
/// and Python shows it the state of that block only.
final class PythonBlock: Sendable {
    @TaskLocal static var current: PythonBlock?

    let number: Int
    private let outer = PythonBlock.current
    private let process: ObjectIdentifier
    /// The Swift task whose calls run in the asyncio task of the block. Its child tasks run beside that.
    private let owner: Int?
    private let isOpen = Atomic(true)

    init(_ number: Int, of process: PythonProcess, isOwned: Bool) {
        (self.number, self.process) = (number, ObjectIdentifier(process))
        owner = isOwned ? currentTaskIdentity() : nil
    }

    var isOfCurrentTask: Bool { owner != nil && owner == currentTaskIdentity() }

    /// A Swift task that outlives the block belongs to the one around it from now on.
    func close() { isOpen.store(false, ordering: .relaxed) }

    static func innermost(of process: PythonProcess) -> PythonBlock? {
        guard let current else { return nil }
        return sequence(first: current, next: \.outer).first {
            $0.process == ObjectIdentifier(process) && $0.isOpen.load(ordering: .relaxed)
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
