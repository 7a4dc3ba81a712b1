// One schedule with an interval, which is put again and again. Each tick is skipped or has exactly one task,
// and runs overlap only if that is allowed.

import Services
import TaskModel
import Wire

final class ScheduleWorkload: ServiceWorkload {
    unowned let owner: ServicesWorkload
    private let interval: Int64
    private let overlap: String
    /// The labels of all puts, and whether their runs fail.
    private var fails: [UInt64: Bool] = [:]
    private var firstTick: Int64?
    private var nextTick: Int64 = 0
    /// Those that have started or were refused, and those of them whose end the store has.
    private var (tasks, ended) = (Set<TaskID>(), Set<TaskID>())
    /// What the schedule said of itself when it was removed; null if there was none.
    private var status: NeutralValue?
    private var isConfirmed = false

    init(_ owner: ServicesWorkload) {
        self.owner = owner
        let world = owner.world
        // One slot must be able to keep up.
        interval =
            world.setting.runTimeMax.nanoseconds / 2_000 + 1_000_000 * Int64(world.random.number(1...5))
        overlap = world.random.element(of: ["allow", "skip", "wait"])
    }

    func act(as user: ServiceUser) {
        guard fails.isEmpty || world.random.happens(300) else { return }
        let label = world.newNumber()
        fails[label] = world.isOdd()
        user.call(
            "schedules", "put", "tick",
            [
                "kind": .int(1), "digest": EncodedValue.digest, "options": owner.jobOptions(),
                "every_us": .int(interval),
                "missed": .string("all"),
                "overlap": .string(overlap),
            ], values: [.function, EncodedValue(.neutral, [0x91] + EncodedValue(label: label).bytes)]
        ) { [self] _, reply in
            if reply.isError { return }
            if isConfirmed { world.count(service: .putAgain) }
            isConfirmed = true
        }
    }

    func stored(_ change: Change, of service: String) {
        guard service == "schedules" else { return }
        if change.kind == "put", firstTick == nil { firstTick = change.numbers[1] }
        if change.kind == "tick" { nextTick = change.numbers[0] }
        guard change.kind == "end" || change.kind == "drop" else { return }
        let task = TaskID(session: change.numbers[0], sequence: change.numbers[1])
        if change.kind == "drop" {
            world.expect(tasks.insert(task).inserted, "the run \(task) is dropped, and has begun")
            ended.insert(task)
            return
        }
        world.expect(
            ended.insert(task).inserted && change.texts.isEmpty == owner.auditor.succeeded.contains(task),
            "the run \(task) ends twice, or otherwise than its task")
        tasks.insert(task)
    }

    func starts(_ task: TaskID, argument: UInt64) -> Bool? {
        guard let fails = fails[EncodedValue.label(ofArgument: argument)] else { return nil }
        if tasks.contains(task) { return !fails }
        world.count(service: .tickRan)
        world.expect(overlap == "allow" || tasks == ended, "the run \(task) overlaps another")
        tasks.insert(task)
        return !fails
    }

    func collect(as user: ServiceUser) {
        user.call("schedules", "list", "tick") { [self] _, reply in
            let row = reply.value.elements.first
            status = row ?? .null
            world.expect(row != nil || !isConfirmed, "a confirmed schedule is lost")
            guard let next = row?["next"]?.number, let runs = row?["runs"]?.number,
                let skipped = row?["skipped"]?.number
            else { return }
            if skipped > 0 { world.count(service: .tickSkipped) }
            world.expect(skipped == 0 || overlap == "skip", "ticks are skipped without a reason")
            // Clocks that differ by more than a minute make a schedule begin anew.
            if world.setting.hasBrokenClock || world.now > .origin + .seconds(550) { return }
            world.expect(runs > 0, "a schedule never runs")
            world.expect(firstTick == next - (runs + skipped) * interval, "a tick is lost or counted twice")
        }
        user.call("schedules", "remove", "tick")
    }

    var debt: String? {
        guard let status else { return "the schedule is never listed" }
        let runs = status["runs"]?.number ?? 0
        // A tick may have come between the listing and the removal.
        let later = max(0, nextTick - (status["next"]?.number ?? nextTick)) / interval
        return (runs...runs + later).contains(Int64(tasks.count))
            ? nil : "\(runs) ticks have \(tasks.count) tasks"
    }
}
