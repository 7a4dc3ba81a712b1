import Posix
import SessionTransport
import Synchronization
package import TaskModel

package enum DiskJob: Sendable {
    case write(ObjectID, StoredValue)
    case read(ObjectID)
    /// It has no result.
    case erase(ObjectID)
}

package enum DiskResult: Sendable {
    case written(ObjectID)
    case notWritten(ObjectID, why: String)
    case read(ObjectID, StoredValue)
    /// The object is intact, and can be read when the system has memory again.
    case noMemory(ObjectID)
    case damaged(ObjectID, why: String)
}

/// Where a store spills objects. Jobs are done in their order, while the store goes on.
package protocol Disk: AnyObject {
    /// Readable when there are results; nil if the caller knows when to ask.
    var descriptor: Int32? { get }
    func submit(_ job: DiskJob)
    func takeResults() -> [DiskResult]
}

/// A `SpillFile` with a thread of its own, so that a slow disk delays no heartbeat and no other task.
final class DiskThread: Disk {
    /// The queues need no limit of their own: there is at most one job per object.
    private final class Queues: Sendable {
        let jobs: Mailbox<DiskJob>
        let results: Mailbox<DiskResult>
        let isStopped = Atomic(false)

        init() throws(TransportError) {
            jobs = try Mailbox(capacity: .max)
            results = try Mailbox(capacity: .max)
        }
    }

    private let folder: String
    private let queues: Queues
    /// Started with the first job. Most stores never have one.
    private var thread: OSThread?

    init(folder: String) throws(TransportError) {
        self.folder = folder
        queues = try Queues()
    }

    deinit {
        queues.isStopped.store(true, ordering: .relaxed)
        // This wakes the thread, and cannot fail, since the mailbox is neither full nor closed.
        try? queues.jobs.post(.erase(ObjectID(task: TaskID(session: .scheduler, sequence: 0), number: 0)))
        thread.take()?.join()
    }

    var descriptor: Int32? { queues.results.pollDescriptor }

    func submit(_ job: DiskJob) {
        do {
            if thread == nil { try start() }
            try queues.jobs.post(job)
        } catch {
            // The first job is always a write.
            if case .write(let id, _) = job { try? queues.results.post(.notWritten(id, why: "\(error)")) }
        }
    }

    func takeResults() -> [DiskResult] {
        var results: [DiskResult] = []
        queues.results.takeAll(into: &results)
        return results
    }

    private func start() throws(PosixError) {
        thread = try OSThread(name: "isthmus spill") { [folder, queues] in
            var file: SpillFile?
            var jobs: [DiskJob] = []
            while !queues.isStopped.load(ordering: .relaxed) {
                queues.jobs.wait()
                queues.jobs.takeAll(into: &jobs)
                // One by one, because a job keeps the memory of its object.
                jobs.reverse()
                while let result = jobs.popLast().map({ Self.run($0, &file, in: folder, queues) }) {
                    if let result { try? queues.results.post(result) }
                }
            }
        }
    }

    private static func run(
        _ job: DiskJob, _ file: inout SpillFile?, in folder: String, _ queues: Queues
    ) -> DiskResult? {
        let isCancelled = { queues.isStopped.load(ordering: .relaxed) }
        switch job {
        case .write(let id, let value):
            do throws(PosixError) {
                if file == nil { file = try SpillFile(in: folder) }
                try file?.write(value, as: id, isCancelled: isCancelled)
                return .written(id)
            } catch {
                return .notWritten(id, why: "\(error)")
            }
        case .read(let id): return file?.read(id, isCancelled: isCancelled)
        case .erase(let id):
            file?.erase(id)
            return nil
        }
    }
}
