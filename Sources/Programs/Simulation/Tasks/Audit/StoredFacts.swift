import SchedulerCore
import SchedulerServer
import TaskModel

/// Knows which facts of the scheduler's core each commit contains, and tells the auditor when one is safe.
final class StoredFacts {
    /// All facts of a durable store.
    var facts: [Fact] = []
    private unowned let auditor: Auditor
    /// The number of the last fact in each commit.
    private var numbers: [Int] = []
    private var storedUpTo = 0
    private var pending: ArraySlice<(kind: SchedulerActionName, task: TaskID?)> = []

    init(_ auditor: Auditor) { self.auditor = auditor }

    /// The number of attempts that have a slot on some worker, and leave once they are stored.
    var dispatchesPending: Int { pending.count { $0.kind == .recordDispatched } }

    func record(_ kind: SchedulerActionName, _ task: TaskID?) { pending.append((kind, task)) }

    func observe(_ step: StoreStep) {
        switch step {
        case .appended(let commit):
            guard auditor.setting.has(.durable) else {
                return numbers.append(storedUpTo + pending.count)
            }
            // Some facts have no entry, and some entries are no facts.
            let last = StoredEntry.all(in: commit).reduce(numbers.last ?? 0) { before, entry in
                facts[before...].firstIndex(where: entry.describes).map { $0 + 1 } ?? before
            }
            numbers.append(last)
        case .synced(let commits):
            while storedUpTo < numbers[commits - 1], let (kind, task) = pending.popFirst() {
                storedUpTo += 1
                if let task { auditor.stored(kind, task) }
            }
        case .begins, .stored, .replaces: return
        }
    }

    /// The scheduler has crashed, and the journal has kept so many commits.
    func keep(commits: Int) {
        numbers.removeSubrange(commits...)
        (storedUpTo, pending) = (numbers.last ?? 0, [])
        facts.removeSubrange(storedUpTo...)
    }
}
