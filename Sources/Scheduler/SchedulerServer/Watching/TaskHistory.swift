import SchedulerCore
import TaskModel
import Wire

extension Limits {
    /// The error is made in the same turn, so only the outcomes of one turn have to fit.
    fileprivate static let deadlineStacksMax = 1_024
    /// The tasks that depend on the stopped one repeat its message.
    fileprivate static let deadlineStackLinesMax = 40
}

/// The captured output of ended tasks, for `isthmus output`. Its total size is limited, and the oldest
/// output is dropped first.
struct OutputHistory {
    private var parts: [TaskID: [TaskOutputPart]] = [:]
    /// The tasks in the order in which they were added.
    private var order: ArraySlice<(task: TaskID, bytes: Int)> = []
    private(set) var bytes = 0

    mutating func keep(_ output: [TaskOutputPart], of task: TaskID) {
        guard parts[task] == nil else { return }
        let size = output.reduce(64) { $0 + $1.bytes.count }
        parts[task] = output
        order.append((task, size))
        bytes += size
        while bytes > Limits.outputBytesKeptMax {
            let oldest = order.removeFirst()
            bytes -= oldest.bytes
            parts[oldest.task] = nil
        }
    }

    subscript(task: TaskID) -> [TaskOutputPart]? { parts[task] }
}

/// What is kept of tasks only for listings.
final class TaskHistory: Part {
    let tables: Tables

    private(set) var outputs = OutputHistory()
    private(set) var live = LiveOutput()
    /// The names that ended tasks were given by an option. They are kept as long as the core's history,
    /// which contains only the numbers of functions. The options themselves are dropped with their session.
    private(set) var endedNames = BoundedTable<TaskID, String>(capacity: Limits.endedTasksKeptMax)

    /// The outcome of an attempt that a deadline has stopped is dropped, but its frames belong in the error.
    private var stoppedAt = BoundedTable<TaskID, (attempt: UInt32, frames: String)>(
        capacity: Limits.deadlineStacksMax)

    init(_ tables: Tables) { self.tables = tables }

    func keep(_ piece: OutputPiece, from worker: WorkerPeer) {
        let task = core.task(piece.attempt.task).flatMap { core.snapshot(of: $0) }
        if task?.attempt == piece.attempt.number, task?.worker == worker.handle { live.add(piece) }
    }

    /// A paragraph on where the last attempt was when it was stopped; empty if that is not known.
    func stackAtStop(of entry: TaskEntry) -> String {
        guard let stopped = stoppedAt[entry.id], stopped.attempt == entry.attempt else { return "" }
        return "\n" + stopped.frames
    }

    func keepOutput(of attempt: AttemptID, _ outcome: StoredRecord, isLast: Bool) {
        var kept: [TaskOutputPart] = []
        outcome.forEachPart { part, bytes in
            switch part.kind {
            case .standardOutput, .standardError, .log, .traceback:
                kept.append(TaskOutputPart(kind: part.kind, codec: part.payload.codec, bytes: bytes()))
            case .value, .exceptionSummary:
                break
            }
        }
        if !isLast, outcome.head().status == .cancelled,
            let stack = kept.first(where: { $0.kind == .traceback })
        {
            let lines = String(decoding: stack.bytes, as: UTF8.self).split(separator: "\n")
            // The other lines would say that the task was cancelled.
            let frames = lines.filter { $0.hasPrefix("  ") || $0.hasSuffix("(most recent call last):") }
                .suffix(Limits.deadlineStackLinesMax)
            if !frames.isEmpty {
                stoppedAt.keep((attempt.number, frames.joined(separator: "\n")), of: attempt.task)
            }
        }
        if isLast { outputs.keep(kept, of: attempt.task) }
        guard !isLast || live[attempt.task] != nil else { return }
        for part in kept { live.add(OutputPiece(attempt, part.kind, part: part.bytes)) }
    }

    /// Keeps the name that a task was given by an option, because listings need it after the row is removed.
    func keepEndedName(of task: TaskHandle) {
        guard tasks[task].options != 0, let client = peers.client(tasks[task].client) else { return }
        let name = client.options.usable(tasks[task].options).name
        if !name.isEmpty { endedNames.keep(name, of: tasks[task].id) }
    }
}
