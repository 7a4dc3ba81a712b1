// What a sequence of entries amounts to. A snapshot must amount to the same as the commits that it replaces,
// and so must the state of a standby that has read them. This model uses none of the scheduler's code, so it
// also notices what no snapshot ever contains.

import TaskModel
import Wire

struct StoredState {
    struct Task {
        /// The name of the backend, and the outcome without its times and the number of the backend.
        var end: [UInt8]?
        var dispatched: UInt64 = 0
        var (isCancelled, isReleased) = (false, false)
    }

    private struct Session {
        var tasks: [UInt64: Task] = [:]
        var functions: Set<UInt64> = []
        var options: Set<UInt64> = []
        /// Their functions. A client that returns repeats them.
        var initializers: Set<UInt64> = []
        var hasLeft = false
        var suspendedUpTo: UInt64 = 0
        /// The batches of the tasks that jobs have submitted.
        var batches: [UInt64: ArraySlice<UInt8>] = [:]
    }

    private var sessions: [SessionID: Session] = [:]
    /// By their lives.
    private(set) var workers: Set<UInt64> = []

    init(_ commits: some Sequence<[UInt8]>) {
        for commit in commits { for entry in StoredEntry.all(in: commit) { apply(entry) } }
    }

    /// Larger states consist of large values, and copying them would take most of the time of a run.
    static func isSmall(_ commits: [[UInt8]]) -> Bool { commits.reduce(0) { $0 + $1.count } <= 1 << 20 }

    subscript(id: TaskID) -> Task? { sessions[id.session]?.tasks[id.sequence] }

    mutating func apply(_ entry: StoredEntry) {
        let (id, content) = (entry.session, entry.content)
        switch entry.kind {
        case .sessionOpened: sessions[id] = Session()
        case .sessionClosed: sessions[id] = nil
        case .defined: define(content, in: id)
        case .submitted: sessions[id]?.tasks[content.number(at: 8 + Wire.Record.headerBytes)] = Task()
        case .submittedAndEnded: sessions[id]?.tasks[content.number(at: 0)] = Task()
        case .submittedByJob: sessions[id]?.batches[content.number(at: 0)] = content[8...]
        case .dispatched:
            sessions[id]?.tasks[content.number(at: 0)]?.dispatched = content.number(at: 8, bytes: 4)
        case .cancelled: sessions[id]?.tasks[content.number(at: 0)]?.isCancelled = true
        case .ended, .endedWithObject:
            let head = entry.outcomeStart
            var end = Array(content[8..<head - Wire.Record.headerBytes])
            end += content[head + 20..<head + 22]
            end += content[(head + OutcomeHead.bytes)...]
            sessions[id]?.tasks[content.number(at: head + 8)]?.end = end
        case .released:
            let first = content.number(at: 0)
            for offset in 0..<content.number(at: 8) { sessions[id]?.tasks[first + offset]?.isReleased = true }
        case .suspended: sessions[id]?.suspendedUpTo = content.number(at: 0)
        case .clientLeft: sessions[id]?.hasLeft = true
        case .clientReturned: sessions[id]?.hasLeft = false
        case .workerJoined: workers.insert(content.number(at: 0))
        case .workerLeft: workers.remove(content.number(at: 0))
        case .watermark, .fetched, .restarted, .snapshot, .service, .undispatched, .mayHaveRun,
            .knowsAllWorkers, .droppedResults, .keyAdmitted:
            return
        }
    }

    private mutating func define(_ record: [UInt8], in id: SessionID) {
        let number = record.number(at: Wire.Record.headerBytes, bytes: 4)
        switch RecordType(rawValue: record[0]) {
        case .defineFunction: sessions[id]?.functions.insert(number)
        case .forgetFunction: sessions[id]?.functions.remove(number)
        case .defineOptions: sessions[id]?.options.insert(number)
        case .setup: sessions[id]?.initializers.insert(number)
        case _: preconditionFailure("an unknown definition")
        }
    }

    /// Describes the first thing that this state says otherwise than `original`; nil if there is none.
    /// - Parameter mayLackDispatch: whether a task may lack its dispatch, because no worker has it.
    func difference(from original: StoredState, mayLackDispatch: (TaskID) -> Bool = { _ in false })
        -> (what: String, task: TaskID?)?
    {
        if workers != original.workers { return ("has other workers", nil) }
        if Set(sessions.keys) != Set(original.sessions.keys) { return ("has other sessions", nil) }
        for (id, new) in sessions.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
            guard let old = original.sessions[id] else { continue }
            if (new.functions, new.options, new.initializers) != (
                old.functions, old.options, old.initializers
            ) {
                return ("has other definitions", nil)
            }
            if new.suspendedUpTo != old.suspendedUpTo { return ("is wrong about a suspension", nil) }
            if new.hasLeft != old.hasLeft { return ("is wrong about whether a client has left", nil) }
            for sequence in Set(new.tasks.keys).union(old.tasks.keys).sorted() {
                let task = TaskID(session: id, sequence: sequence)
                let what = Self.difference(
                    new.tasks[sequence], old.tasks[sequence], mayLackDispatch: mayLackDispatch(task))
                if let what { return (what, task) }
                if old.tasks[sequence]?.end == nil, new.batches[sequence] != old.batches[sequence] {
                    return ("is wrong about the batch of a job's task", task)
                }
            }
        }
        return nil
    }

    private static func difference(_ new: Task?, _ old: Task?, mayLackDispatch: Bool) -> String? {
        guard let old else { return "has a task that was never stored" }
        guard let new else { return old.isReleased && old.end != nil ? nil : "lacks a task" }
        if new.end != old.end { return "has another outcome" }
        if new.isReleased != old.isReleased { return "is wrong about a release" }
        guard old.end == nil else { return nil }
        if new.isCancelled != old.isCancelled { return "is wrong about a cancellation" }
        // Each restart raises the numbers of attempts.
        return new.dispatched >= old.dispatched || mayLackDispatch ? nil : "lacks a dispatch"
    }
}

extension World {
    func compare(snapshot: StoredState, with replaced: StoredState) {
        let difference = snapshot.difference(from: replaced) { task($0)?.mayLackDispatch ?? false }
        if let difference { complain("a snapshot \(difference.what)", difference.task) }
    }
}
