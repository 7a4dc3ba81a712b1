import SchedulerCore
import TaskModel
import Wire

/// An entry of a commit. It is read without the scheduler's code, so that a change of the format is noticed.
struct StoredEntry: Hashable {
    enum Kind: UInt8 {
        case sessionOpened = 1
        case sessionClosed, defined, submitted, submittedAndEnded, dispatched, cancelled, ended, released
        case watermark, clientLeft, clientReturned, fetched, restarted, snapshot, workerJoined, workerLeft
        case endedWithObject, service
        case submittedByJob = 128
        case undispatched, mayHaveRun, suspended, knowsAllWorkers
        case droppedResults = 140
        case keyAdmitted
    }

    let kind: Kind
    let session: SessionID
    let content: [UInt8]

    static func all(in commit: [UInt8]) -> [StoredEntry] {
        var (entries, start) = ([StoredEntry](), 8)
        while start < commit.number(at: 4, bytes: 4) {
            guard let kind = Kind(rawValue: commit[start]) else { preconditionFailure("an unknown entry") }
            let end = start + 7 + Int(commit.number(at: start + 3, bytes: 4))
            let session = SessionID(commit.number(at: start + 7))
            entries.append(
                StoredEntry(kind: kind, session: session, content: Array(commit[start + 15..<end])))
            start = end
        }
        return entries
    }

    /// Where the body of the outcome begins in the content of `ended`.
    var outcomeStart: Int { 12 + Int(content.number(at: 8, bytes: 4)) + Wire.Record.headerBytes }

    /// Whether the fact has the kind and the session of this entry.
    func describes(_ fact: Fact) -> Bool {
        switch fact {
        case .sessionOpened(let id, _, _): kind == .sessionOpened && session == id
        case .sessionClosed(let id): kind == .sessionClosed && session == id
        case .submitted(let submission):
            (kind == .submitted || kind == .submittedAndEnded) && session == submission.task.session
        case .dispatched(let task, _): kind == .dispatched && session == task.session
        case .cancelled(let task): kind == .cancelled && session == task.session
        case .ended(let end): (kind == .ended || kind == .endedWithObject) && session == end.task.session
        case .released(let id, _, _): kind == .released && session == id
        case .mayHaveRun(let id, _, _): kind == .mayHaveRun && session == id
        case .suspended(let id, _): kind == .suspended && session == id
        case .restarted: kind == .restarted
        }
    }
}

extension [UInt8] {
    /// The little-endian number at this offset.
    func number(at offset: Int, bytes: Int = 8) -> UInt64 {
        self[offset..<offset + bytes].reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }
}
