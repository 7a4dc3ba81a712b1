// The way of facts to the store. The core numbers its facts, and the store counts commits. The entries of a
// turn become one commit, or several if they are large. When the store confirms it, all facts up to the last
// one of that turn are recorded, including those of sessions without durability, which have no entries.
//
// Entries of services for which nothing waits may stay with the writer for a later turn. No fact waits for
// them, so a short step needs only one write to the disk, at its end.

import Services
import StateStore
import TaskModel

final class StateLog {
    let store: any CommitStore
    let isDurable: Bool
    let writer: CommitWriter
    /// The sessions whose facts are written.
    var sessions: Set<SessionID> = []
    /// The process tokens of the workers that the store knows.
    var workers: Set<UInt64> = []
    /// Whether only these can have started tasks that the store takes for not begun.
    var knowsAllWorkers = false
    /// For each key that a leader has admitted, whether the latest leader does.
    var keys: [String: Bool] = [:]
    private var leftWorkers: [UInt64] = []
    /// The number of the core's last fact, and of the last one that is recorded.
    var lastNumber: UInt64 = 0
    private var recordedUpTo: UInt64 = 0
    /// The last fact of which the core knows that it is recorded.
    private(set) var toldUpTo: UInt64 = 0
    /// The number of the last fact that ends a task.
    var lastEnd: UInt64 = 0

    private var committedUpTo: UInt64 = 0
    /// How many commits were appended, and how many of them are stored.
    private(set) var commits: UInt64 = 0
    private(set) var confirmedCommits: UInt64 = 0
    /// For the commits that are not confirmed: their count since the start, and their last fact.
    private var unconfirmed: [(commits: UInt64, upTo: UInt64)] = []

    /// Whether entries of services may stay with the writer, whether some do, and how many it has.
    var mayDelay: () -> Bool = { false }
    private(set) var isDelayed = false
    private var serviceEntries = 0

    /// Stands for the facts of a turn if the store keeps nothing.
    private let placeholder: [UInt8] = [0]

    init(_ store: any CommitStore, configuration: SchedulerConfiguration) {
        self.store = store
        writer = CommitWriter(configuration)
        isDurable = store.durability != .none
    }

    func write(_ entry: ServiceEntry) {
        writer.write(entry)
        serviceEntries += 1
    }

    /// Passes what was written to the store. Returns false if there was nothing new.
    @discardableResult func commit(unlessDelayed: Bool = false) -> Bool {
        let before = commits
        if isDurable {
            for token in leftWorkers where !workers.contains(token) {
                writer.write(.workerLeft, .scheduler, token)
            }
            leftWorkers.removeAll(keepingCapacity: true)
            isDelayed = unlessDelayed && serviceEntries > 0 && serviceEntries == writer.entries && mayDelay()
            if !isDelayed {
                serviceEntries = 0
                for commit in writer.takeCommits() { append(commit) }
            }
        } else if lastNumber > committedUpTo {
            append(placeholder)
        }
        guard commits > before || lastNumber > committedUpTo else { return false }
        committedUpTo = lastNumber
        if commits > before {
            unconfirmed.append((commits, lastNumber))
        } else if unconfirmed.isEmpty {
            recordedUpTo = lastNumber
        } else {
            unconfirmed[unconfirmed.count - 1].upTo = lastNumber
        }
        return true
    }

    func confirm(commits count: UInt64) {
        confirmedCommits = count
        let done = unconfirmed.prefix { $0.commits <= count }.count
        if done == 0 { return }
        recordedUpTo = unconfirmed[done - 1].upTo
        unconfirmed.removeFirst(done)
    }

    /// The last recorded fact, if the core does not know of it yet.
    func takeRecorded() -> UInt64? {
        guard recordedUpTo > toldUpTo else { return nil }
        toldUpTo = recordedUpTo
        return toldUpTo
    }

    func record(knowsAllWorkers: Bool) {
        self.knowsAllWorkers = knowsAllWorkers
        writer.write(.knowsAllWorkers, .scheduler, knowsAllWorkers ? 1 : 0)
    }

    /// The entry comes last in its turn, after the facts about the tasks that the worker may have run.
    func recordLeaving(_ token: UInt64?) {
        guard let token, workers.remove(token) != nil else { return }
        leftWorkers.append(token)
    }

    private func append(_ commit: [UInt8]) {
        store.append(commit)
        commits += 1
    }
}
