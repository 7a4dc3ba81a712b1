import TaskModel
import Wire

extension Limits {
    /// The end of each stream that is kept: two reports of a worker, so that a follower may be late for one.
    static let liveStreamBytesMax = 2 * outputBytesPerTaskMax
    /// Of all attempts of a task. It has to fit into one answer of the control API.
    static let liveTaskBytesMax = 2 << 20
    static let liveTaskStreamsMax = 256
    /// Of all tasks: the full streams of some hundred, or a page of text from each of thousands.
    static let liveOutputBytesMax = 32 << 20
}

/// The output of attempts that are running, or that did not end their task. It stays after the end of the
/// task, for followers that have not seen it yet. A short task with one attempt never gets here.
struct LiveOutput {
    private struct Entry {
        /// One for each stream of an attempt, oldest first.
        var pieces: [OutputPiece] = []
        var change = 0

        /// With an estimate of what the tables take.
        var bytes: Int { pieces.reduce(0) { $0 + $1.bytes.count + 256 } }
    }

    private var entries: [TaskID: Entry] = [:]
    private var bytes = 0
    private var changes = 0

    subscript(task: TaskID) -> [OutputPiece]? { entries[task]?.pieces }

    mutating func add(_ piece: OutputPiece) {
        var entry = entries.removeValue(forKey: piece.attempt.task) ?? Entry()
        bytes -= entry.bytes
        if let known = entry.pieces.lastIndex(where: { $0.attempt == piece.attempt && $0.kind == piece.kind })
        {
            entry.pieces[known].extend(by: piece)
        } else {
            entry.pieces.append(piece)
        }
        while entry.bytes > Limits.liveTaskBytesMax || entry.pieces.count > Limits.liveTaskStreamsMax {
            entry.pieces.removeFirst()
        }
        changes += 1
        entry.change = changes
        bytes += entry.bytes
        if !entry.pieces.isEmpty { entries[piece.attempt.task] = entry }
        if bytes > Limits.liveOutputBytesMax { evict() }
    }

    /// Drops a quarter at once, so that sorting is rare. Ended attempts go first, then the longest silent.
    private mutating func evict() {
        let order = entries.map { (task: $0, rank: ($1.pieces.last?.isLast == true ? 0 : 1, $1.change)) }
        for (task, _) in order.sorted(by: { $0.rank < $1.rank })
        where bytes > Limits.liveOutputBytesMax / 4 * 3 {
            bytes -= entries.removeValue(forKey: task)?.bytes ?? 0
        }
    }

    /// - Parameter ended: the parts of the outcome that ended the task.
    /// - Returns: nil if nothing is known of the task.
    func output(of task: TaskID, _ summary: TaskSummary?, ended: [TaskOutputPart]?) -> TaskOutput? {
        if summary == nil, ended == nil, self[task] == nil { return nil }
        let latest = AttemptID(task: task, number: summary?.attempt ?? self[task]?.last?.attempt.number ?? 1)
        let pieces = self[task] ?? (ended ?? []).map { OutputPiece(latest, $0.kind, part: $0.bytes) }
        let sofar = pieces.filter { $0.attempt == latest }.sorted { $0.kind.rawValue < $1.kind.rawValue }.map
        {
            TaskOutputPart(kind: $0.kind, codec: .raw, bytes: OutputPiece.note(missing: $0.offset) + $0.bytes)
        }
        return TaskOutput(id: task, state: summary?.state ?? .ended, parts: ended ?? sofar, pieces: pieces)
    }
}

extension OutputPiece {
    /// The next piece may overlap this one. After a gap, it replaces it.
    fileprivate mutating func extend(by next: OutputPiece) {
        if isLast { return }
        guard next.offset <= end else { return self = next }
        let all = bytes + next.bytes.dropFirst(end - next.offset)
        bytes = Array(all.suffix(Limits.liveStreamBytesMax))
        offset += all.count - bytes.count
        isLast = next.isLast
    }
}
