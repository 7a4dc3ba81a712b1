// Tasks that submit other tasks and wait for them. The client inside such a task is simulated by the client
// that submitted the task. Its records are sent in the same way as those of a separate client.
//
// If the scheduler asks for it, such a task runs what it waits for itself; see `InnerTasks.swift`.

import SessionTransport
import TaskModel
import Wire

/// One run of a task that waits for other tasks.
struct ParentRun {
    /// What waits in the process, or runs there: the task itself, or a task inside it.
    struct Level {
        /// The attempt inside the task; nil for the task itself.
        var inner: Assignment?
        /// How long it runs in addition to its wait.
        var rest: Interval
        /// The sequence numbers of the tasks that it waits for.
        var children: Set<UInt64> = []
        var isWaiting = true
    }

    let assignment: Assignment
    let run: Run
    /// A random number, which decides how its client reports the wait.
    let habit: Int
    /// From the task itself to the innermost one.
    var levels: [Level]
    /// What the client has to run inside the task next.
    var received: [Assignment] = []
    /// When the client reports the next time what it waits for, by its clock, and the pause after that.
    var reportsAt = Instant.distantFuture
    var pause = Interval.milliseconds(20)

    var attempt: AttemptID { assignment.attempt }
    var canRunInside: Bool { habit % 4 != 0 }

    /// The task that its client names as the awaited one, which may depend on others.
    var awaited: UInt64? {
        let children = levels.last?.children ?? []
        return habit % 8 < 4 ? children.max() : children.min()
    }

    func waits(for sequence: UInt64) -> Bool { levels.contains { $0.children.contains(sequence) } }
}

extension TaskClient {
    func began(_ run: Run, _ assignment: Assignment) {
        world.coverage.count(.nested)
        let level = ParentRun.Level(rest: assignment.spec.duration, isWaiting: false)
        parents.append(
            ParentRun(assignment: assignment, run: run, habit: world.random.below(40), levels: [level]))
        waitForChildren(of: parents.count - 1)
    }

    /// What runs in the process submits tasks and waits for them.
    func waitForChildren(of place: Int) {
        guard let level = parents[place].levels.indices.last else { return }
        let outer = parents[place].levels[level].inner?.attempt.task ?? parents[place].attempt.task
        for spec in TaskGenerator.children(setting, world.faults, &world.random) {
            // Some need the value of another one.
            let others = setting.has(.graphs) ? parents[place].levels[level].children : []
            let needs = world.random.happens(400) ? others.min().map { [$0] } ?? [] : []
            submit(spec, needing: needs, parent: outer)
            parents[place].levels[level].children.insert(UInt64(tasks.count))
        }
        parents[place].levels[level].isWaiting = true
        reportWait(of: place)
    }

    func reportWait(of place: Int) {
        let parent = parents[place]
        // A wait that can never end is only noticed if it is known what the task waits for.
        let isNamed = setting.keptWhileWaiting != nil || parent.habit % 5 != 0
        let awaited = isNamed ? parent.awaited : nil
        write(
            .blocked,
            flags: awaited == nil ? 0 : Record.namesAwaited | (parent.canRunInside ? Record.canRunInside : 0)
        ) {
            $0.writer.list(parent.attempt)
            if let awaited { $0.writer.uint64(awaited) }
        }
        parents[place].reportsAt = localNow + parent.pause
        parents[place].pause = min(parent.pause * 2, .seconds(1))
        wake()
    }

    func reportResumed(_ attempt: AttemptID) {
        write(.blocked, flags: Record.goesOn) { $0.writer.list(attempt) }
    }

    /// Whether a task that has this request waits for the other one, directly or not.
    func isAwaited(_ sequence: UInt64, byTaskWith request: PlacementRequest) -> Bool {
        var (open, seen) = ([sequence], Set<UInt64>())
        while let next = open.popLast() {
            for parent in parents where parent.waits(for: next) {
                if parent.assignment.spec.request == request { return true }
                let waiting = parent.attempt.task.sequence
                if seen.insert(waiting).inserted { open.append(waiting) }
            }
        }
        return false
    }

    /// Repeats the reports that are due. Returns when the next one is.
    func repeatReports(_ now: Instant) -> Instant {
        var next = Instant.distantFuture
        for place in parents.indices.reversed() where parents[place].reportsAt <= now {
            if parents[place].run.isRunning { reportWait(of: place) } else { giveUp(place) }
        }
        for parent in parents { next = min(next, parent.reportsAt) }
        return next
    }

    /// A task has ended, for which others may have waited.
    func ended(_ child: UInt64) {
        for place in parents.indices.reversed() where parents[place].waits(for: child) {
            for level in parents[place].levels.indices { parents[place].levels[level].children.remove(child) }
            goOn(place)
        }
    }

    /// Continues with what has waited, if it has waited for nothing else.
    func goOn(_ place: Int) {
        guard let level = parents[place].levels.last, level.isWaiting, level.children.isEmpty else { return }
        let parent = parents[place]
        reportResumed(parent.attempt)
        if let inner = level.inner {
            parents[place].levels[parent.levels.count - 1].isWaiting = false
            parents[place].reportsAt = .distantFuture
            planEnd(of: inner, after: level.rest)
        } else {
            giveUp(place)
            owner.end(parent.run, after: level.rest)
        }
    }
}

extension TaskSpec {
    /// Chooses a request for a task that waits for others; see `Setting.keptWhileWaiting`.
    mutating func askBeforeWaiting(_ setting: Setting, _ random: inout RandomNumbers) {
        guard let kept = setting.keptWhileWaiting else { return }
        kind = .python
        request = random.happens(300) ? kept : PlacementRequest()
    }
}

extension TaskGenerator {
    /// The tasks that a task submits. Most ask for no special resources, so that they can run while the task
    /// waits for them.
    static func children(
        _ setting: Setting, _ faults: FaultPlan, _ random: inout RandomNumbers
    ) -> [TaskSpec] {
        (0..<random.number(1...3)).map { _ in
            var spec = spec(setting, faults, &random)
            if spec.behaviour == .endless { spec.behaviour = .value }
            if spec.behaviour == .parent, random.happens(500) { spec.behaviour = .value }
            spec.request = PlacementRequest()
            if let kept = setting.keptWhileWaiting, random.happens(250) {
                spec.kind = .python
                spec.request = kept
            }
            return spec
        }
    }
}
