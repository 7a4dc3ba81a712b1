// Sends what running attempts write to the scheduler. The worker reads it from the executors' memory files,
// so this works whatever a task is doing. An attempt that it has not seen twice costs nothing.

import TaskModel
import Wire

extension Limits {
    /// Short enough to look live.
    static let outputRelayInterval = Interval.milliseconds(250)
    /// What a worker sends at one look, so that output does not hold up results.
    static let relayedBytesMax = 512 << 10
}

/// Where the output of the running attempt begins, from the executor's journal.
struct OutputMark: Equatable {
    let attempt: AttemptID
    /// Changes with each task that runs inside the attempt.
    let sections: UInt64
    let starts: [OutcomePart: Int]
}

struct OutputRelay {
    private struct Progress {
        let attempt: AttemptID
        var sent: [OutcomePart: Int] = [:]
    }

    private(set) var dueAt = Instant.origin
    /// Whether an attempt has run since the last look. It may have asked to show its output.
    var wasBusy = false
    /// By the place of the executor.
    private var progress: [Int: Progress] = [:]
    /// Executors take turns, in case they write more than is sent.
    private var next = 0

    /// A new scheduler knows nothing of what was sent.
    mutating func startOver() { progress = [:] }

    /// - Parameter link: nil if nothing runs.
    mutating func relay(_ processes: [ExecutorProcess?], over link: SchedulerLink?, now: Instant) {
        dueAt = now + Limits.outputRelayInterval
        if wasBusy { for case let process? in processes { process.child.showOutputIfAsked() } }
        wasBusy = link != nil
        guard let link, link.takesReports else { return }
        var budget = Limits.relayedBytesMax
        for _ in processes.indices where budget > 0 {
            next = (next + 1) % processes.count
            guard let process = processes[next], process.status == nil, let mark = process.outputMark else {
                continue
            }
            if progress[next]?.attempt == mark.attempt {
                budget -= send(mark, of: process, at: next, over: link, isLast: false)
            } else {
                progress[next] = Progress(attempt: mark.attempt)
            }
        }
    }

    /// The executor is dead. The outcome will have the end of the output, but not its position.
    mutating func finish(
        _ attempt: AttemptID, of process: ExecutorProcess, at place: Int, over link: SchedulerLink
    ) {
        guard let known = progress[place], known.attempt == attempt, !known.sent.isEmpty,
            let mark = process.outputMark, mark.attempt == attempt
        else { return }
        _ = send(mark, of: process, at: place, over: link, isLast: true)
    }

    /// Returns the number of bytes.
    private mutating func send(
        _ mark: OutputMark, of process: ExecutorProcess, at place: Int, over link: SchedulerLink, isLast: Bool
    ) -> Int {
        var (sent, count) = (progress[place]?.sent ?? [:], 0)
        for kind in [OutcomePart.standardOutput, .standardError] {
            guard let start = mark.starts[kind] else { continue }
            let (position, bytes) = process.child.output(kind, from: start + sent[kind, default: 0])
            // If the attempt has ended meanwhile, the bytes may be erased, or those of another one.
            guard !bytes.isEmpty || (isLast && sent[kind] != nil), process.outputMark == mark else {
                continue
            }
            var piece = OutputPiece(mark.attempt, kind, offset: position - start, bytes: bytes)
            piece.isLast = isLast
            link.report(piece.fields)
            sent[kind] = piece.end
            count += bytes.count
        }
        progress[place] = Progress(attempt: mark.attempt, sent: sent)
        return count
    }
}
