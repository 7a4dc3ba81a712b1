// Jobs with delays, keys and a rate, some of which are cancelled. Each confirmed job ends exactly once and as
// its task did, no two unfinished jobs have one key, and the starts that the store has keep to the rate.

import Services
import TaskModel
import Wire

final class JobWorkload: ServiceWorkload {
    private struct Stored {
        let key: String
        let hasRate: Bool
        var task: TaskID?
        var hasStarted = false
        var isCancelled = false
        var end: String?
    }

    private static let (count, period) = (2, Int64(1_000_000))
    unowned let owner: ServicesWorkload
    /// Jobs are named by their labels.
    private var fails: [String: Bool] = [:]
    private var jobs: [String: Stored] = [:]
    private var confirmed: [String] = []
    private var starts: [Int64] = []
    /// The jobs that have run, and those of which a client was told that they never do.
    private var (begun, neverBegun) = (Set<String>(), Set<String>())

    init(_ owner: ServicesWorkload) { self.owner = owner }

    func act(as user: ServiceUser) {
        guard !confirmed.isEmpty, world.random.happens(250) else { return enqueue(as: user) }
        let id = world.random.element(of: confirmed)
        user.call("jobs", "cancel", id) { [self] _, reply in
            guard reply.value == .bool(true) else { return }
            world.expect(jobs[id]?.end == "cancelled", "the job \(id) is not cancelled")
            world.expect(!begun.contains(id), "the job \(id) is cancelled before it began, and has run")
            neverBegun.insert(id)
        }
    }

    private func enqueue(as user: ServiceUser) {
        let (label, definition) = (world.newNumber(), "f\(world.random.number(1...2))")
        let (id, hasRate) = ("\(label)", world.random.happens(500))
        let key: NeutralValue = world.random.happens(400) ? .string("\(world.random.number(1...3))") : .null
        fails[id] = world.isOdd()
        user.call(
            "jobs", "define", definition, ["kind": .int(1), "digest": EncodedValue.digest],
            values: [.function])
        user.call(
            "jobs", "enqueue", id,
            [
                "definition": .string(definition), "key": key,
                "delay_us": .int(owner.aWhile().nanoseconds / 1_000),
                "keep_us": .int(owner.aWhile().nanoseconds / 1_000), "rate": hasRate ? .string("r") : .null,
                "rate_count": hasRate ? NeutralValue(Self.count) : .null,
                "rate_period_us": hasRate ? .int(Self.period) : .null,
            ], values: [EncodedValue(.neutral, [0x91] + EncodedValue(label: label).bytes)]
        ) { [self] _, reply in
            guard let found = reply.value.string else { return }
            world.expect(jobs[found]?.key == key.string ?? "", "the job \(found) is confirmed and not stored")
            confirmed.append(found)
            user.call("jobs", "result", found) { [self] _, reply in
                guard let state = reply.value["state"]?.string else { return }
                world.expect(state == jobs[found]?.end, "the result of \(found) is not the stored one")
            }
        }
    }

    func stored(_ change: Change, of service: String) {
        let id = change.name
        guard service == "jobs" else { return }
        if change.kind == "job" {
            let key = change.texts[0]
            let isFree = key.isEmpty || !jobs.values.contains { $0.key == key && $0.end == nil }
            world.expect(jobs[id] == nil && isFree, "the job \(id) or its key exists twice")
            jobs[id] = Stored(key: key, hasRate: !change.texts[3].isEmpty)
        }
        guard var job = jobs[id] else { return }
        let hasSucceeded = job.task.map { owner.auditor.succeeded.contains($0) } ?? false
        switch change.kind {
        case "run":
            world.expect(job.task == nil && job.end == nil, "the job \(id) gets a second task")
            job.task = TaskID(session: change.numbers[0], sequence: change.numbers[1])
        case "return":
            world.expect(!hasSucceeded, "the job \(id) waits again after its success")
            (job.task, job.hasStarted) = (nil, false)
        case "start" where job.hasRate && !job.hasStarted:
            job.hasStarted = true
            let earliest = starts.dropLast(Self.count - 1).last.map { $0 + Self.period } ?? 0
            // Only one leader has one clock.
            world.expect(change.numbers[1] >= earliest || world.redis.epoch > 1, "\(id) exceeds its rate")
            starts.append(change.numbers[1])
        case "cancel": job.isCancelled = true
        case "end":
            let right =
                job.isCancelled || job.task == nil ? "cancelled" : hasSucceeded ? "succeeded" : "failed"
            world.expect(job.end == nil && change.texts[0] == right, "\(id) ends twice, or not as \(right)")
            job.end = right
        case _: break
        }
        jobs[id] = job
    }

    func starts(_ task: TaskID, argument: UInt64) -> Bool? {
        let id = "\(EncodedValue.label(ofArgument: argument))"
        guard let fails = fails[id] else { return nil }
        world.count(service: .jobRan)
        begun.insert(id)
        world.expect(!neverBegun.contains(id), "the job \(id) starts, and was cancelled before it began")
        world.expect(jobs[id] != nil, "the job \(id) starts before it is stored")
        return !fails
    }

    var debt: String? { jobs.filter { $1.end == nil }.keys.min().map { "the job \($0) never ends" } }
}
