// Checks when a task is refused because no worker can run it. This must happen after a grace period during
// which other workers were connected, but none that can run the task.

import TaskModel

/// When workers were connected, as far as the scheduler knows. A worker that joins and leaves at the same
/// instant does not count.
struct Presence {
    /// The number of sessions of each node. A node that has started a new session has two, until the old one
    /// is declared lost.
    private var sessions: [Int]
    private var since: [Instant]
    private var seen: [Instant?]
    private var count = 0
    private var emptySince = Instant.origin
    /// When the scheduler last had no worker at all, certainly for a turn, and possibly for a turn.
    private(set) var lastEmpty = Instant.origin
    private(set) var lastPerhapsEmpty = Instant.origin

    init(nodes: Int) {
        sessions = [Int](repeating: 0, count: nodes)
        since = [Instant](repeating: .origin, count: nodes)
        seen = [Instant?](repeating: nil, count: nodes)
    }

    /// - lastTurn: the last turn of the scheduler. It may have lost its last worker after the decisions of
    ///   that turn.
    mutating func came(_ node: Int, at now: Instant, lastTurn: Instant) {
        if sessions[node] == 0 { since[node] = now }
        sessions[node] += 1
        count += 1
        if count == 1, emptySince < lastTurn { lastEmpty = now }
        if count == 1, emptySince <= lastTurn { lastPerhapsEmpty = now }
    }

    mutating func went(_ node: Int, at now: Instant) {
        count -= 1
        if count == 0 { emptySince = now }
        sessions[node] -= 1
        if sessions[node] == 0, since[node] < now { seen[node] = now }
    }

    var isEmpty: Bool { count == 0 }
    func isHere(_ node: Int) -> Bool { sessions[node] > 0 }
    /// Whether the node has exactly one session at the scheduler.
    func isOne(_ node: Int) -> Bool { sessions[node] == 1 }
    /// When the node was last connected, if it is not connected now.
    func lastSeen(_ node: Int) -> Instant? { seen[node] }
}

extension Auditor {
    /// The scheduler refuses a task because no worker can run it.
    func foundUnservable(_ id: TaskID) {
        guard var task = task(id) else { return }
        if isRefusedByEngine(task) || isNeededToStart(task) {
            _ = update(id) { $0.isUnservable = true }
            return
        }
        // It has another requirement since its engine was away.
        let wasMoved = mayLeaveEngine(task)
        if wasMoved { task.spec.request.backend = 0 }
        if !wasMoved, isEngineAwaited(by: task) {
            complain("a task is refused although its engine may return", id)
        }
        let isAnnounced = !setting.expected.isEmpty
        if presence.isEmpty, !isAnnounced { complain("a task is refused while no worker is known", id) }
        if setting.isExpected(task.spec.request) {
            complain("a task is refused that an expected worker could run", id)
        }
        guard let grace = setting.unservableGrace else {
            return complain("a task is refused that may wait for ever", id)
        }
        var hopelessSince = isAnnounced ? .origin : presence.lastEmpty
        for worker in world.workers where worker.offer.serves(task.spec.kind, task.spec.request) {
            if presence.isHere(worker.index) {
                complain("a task is refused that worker \(worker.index) could run", id)
            }
            hopelessSince = max(hopelessSince, presence.lastSeen(worker.index) ?? .origin)
        }
        // Clocks deviate by up to 5%.
        if (world.now - hopelessSince).nanoseconds < grace.nanoseconds / 106 * 100 {
            complain("a task is refused before its grace period is over", id)
        }
        if task.isAdmitted, !wasMoved { checkPromptness(task, id, hopelessSince, grace) }
        _ = update(id) { $0.isUnservable = true }
        world.coverage.count(.unservable)
    }

    /// Checks that a task which was ready all the time is refused as soon as the grace period is over, if no
    /// fault can have delayed that.
    private func checkPromptness(_ task: Task, _ id: TaskID, _ hopelessSince: Instant, _ grace: Interval) {
        guard let faultFreeSince = world.faultFreeSince, task.dependencies.isEmpty, task.dispatchesSent == 0,
            // Otherwise a worker may have been chosen, and the dispatch never reached the store.
            task.spec.isIdempotent
        else { return }
        let begun = max(max(hopelessSince, presence.lastPerhapsEmpty), max(task.arrival, faultFreeSince))
        if world.now - begun > longest(grace) + timerSlack {
            complain("a task is refused long after its grace period", id)
        }
    }
}
