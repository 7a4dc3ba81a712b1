// Jobs with delays, keys, a rate and a limit, which fail, snooze, and are replaced, hastened or cancelled.
//
// Each confirmed job ends exactly once, as its last task did and with its latest arguments. A task calls its
// function at most once. The attempts that the store has keep to the retries, the due times, the rate and the
// limit, and no key stands for two jobs. A job is `retryable` only in a backoff that the store has.

import Broker
import Services
import TaskModel
import Wire

final class JobWorkload: ServiceWorkload {
    private struct Stored {
        let key: String
        let hasRate: Bool
        let limit: String
        var label: UInt64
        var due: Int64
        var task: TaskID?
        var hasStarted = false
        var isLoading = false
        var isCancelled = false
        var isReplaced = false
        var retriesLeft = JobWorkload.retries
        /// When each of its backoffs ends.
        var retryTimes: Set<Int64> = []
        var end: String?
    }

    private static let (count, period) = (2, Int64(1_000_000))
    private static let (retries, backoff) = (Int64(2), Int64(400_000))
    private static let places = 2
    /// One key is only used with a hold, and one only to replace arguments.
    private static let keys = ["1", "2", "held", "replaced"]

    unowned let owner: ServicesWorkload
    /// How often the function fails with each label. A job is named by its first label.
    private var failures: [UInt64: Int] = [:]
    private var jobs: [String: Stored] = [:]
    private var confirmed: [String] = []
    private var starts: [Int64] = []
    private var heldUntil = Int64.min
    /// The label with which each task has called the function, and the labels that are stored.
    private var calls: [TaskID: UInt64] = [:]
    private var stored: Set<UInt64> = []
    /// The tasks that the store has for jobs, and the jobs of which a client was told that they never begin.
    private var jobOfTask: [TaskID: String] = [:]
    private var neverBegun: Set<String> = []

    init(_ owner: ServicesWorkload) { self.owner = owner }

    /// Only one leader has one clock.
    private var hasOneClock: Bool { world.redis.epoch == 1 }

    func act(as user: ServiceUser) {
        guard !confirmed.isEmpty, world.random.happens(300) else { return enqueue(as: user) }
        let id = world.random.element(of: confirmed)
        checkStatus(of: id, as: user)
        if world.random.happens(300) {
            user.call("jobs", "run_now", id)
            return
        }
        user.call("jobs", "cancel", id) { [self] _, reply in
            guard reply.value == .bool(true) else { return }
            world.expect(jobs[id]?.end == "cancelled", "the job \(id) is not cancelled")
            let hasRun = calls.keys.contains { jobOfTask[$0] == id }
            world.expect(!hasRun, "the job \(id) is cancelled before it began, and has run")
            neverBegun.insert(id)
        }
    }

    /// The reply may be older than the store, so it is compared with all backoffs that the job has had.
    private func checkStatus(of id: String, as user: ServiceUser) {
        user.call("jobs", "status", id) { [self] _, reply in
            guard let state = reply.value["state"]?.string, case .int(let due)? = reply.value["due"] else {
                return
            }
            let isAfterFailure = jobs[id]?.retryTimes.contains(due) == true
            let mayBeRetryable = isAfterFailure || !hasOneClock
            world.expect(state != "retryable" || mayBeRetryable, "\(id) is retryable without a backoff")
            world.expect(state != "scheduled" || !isAfterFailure, "\(id) is scheduled in its backoff")
        }
    }

    private func enqueue(as user: ServiceUser) {
        let label = world.newNumber()
        let definition = "f\(world.random.number(1...2))"
        let hasRate = world.random.happens(400)
        let hasLimit = world.random.happens(400)
        let key = world.random.happens(500) ? world.random.element(of: Self.keys) : nil
        failures[label] = world.random.element(of: [0, 0, 1, 2, 9])
        var options = ByteWriter()
        options.uint32(2)
        options.fields([
            Field("retries", .unsigned(UInt64(Self.retries))),
            Field("backoff_ms", .unsigned(UInt64(Self.backoff / 1_000))),
        ])
        user.call(
            "jobs", "define", definition,
            ["kind": .int(1), "digest": EncodedValue.digest, "options": .bytes(options.bytes)],
            values: [.function])
        user.call(
            "jobs", "enqueue", "\(label)",
            [
                "definition": .string(definition), "key": key.map { .string($0) } ?? .null,
                "key_hold_us": key == "held" ? aWhile() : .null, "replace": .bool(key == "replaced"),
                "delay_us": aWhile(), "keep_us": aWhile(), "rate": hasRate ? .string("r") : .null,
                "rate_count": hasRate ? NeutralValue(Self.count) : .null,
                "rate_period_us": hasRate ? .int(Self.period) : .null,
                "limit": hasLimit ? .string("l") : .null,
                "limit_count": hasLimit ? NeutralValue(Self.places) : .null,
            ], values: [EncodedValue(.neutral, [0x91] + EncodedValue(label: label).bytes)]
        ) { [self] _, reply in
            guard let found = reply.value.string else { return }
            world.expect(jobs[found]?.key == key ?? "", "the job \(found) is confirmed and not stored")
            world.expect(key != "replaced" || stored.contains(label), "the arguments \(label) are lost")
            confirmed.append(found)
            user.call("jobs", "result", found) { [self] _, reply in
                guard let state = reply.value["state"]?.string else { return }
                world.expect(state == jobs[found]?.end, "the result of \(found) is not the stored one")
            }
        }
    }

    private func aWhile() -> NeutralValue { .int(owner.aWhile().nanoseconds / 1_000) }

    func stored(_ change: Change, of service: String) {
        guard service == "jobs" else { return }
        let id = change.name
        if change.kind == "hold" { heldUntil = change.numbers[0] }
        if change.kind == "unhold" { heldUntil = .min }
        if change.kind == "job", UInt64(id) != nil { add(id, change) }
        guard var job = jobs[id] else { return }
        switch change.kind {
        case "run": run(&job, id, as: TaskID(session: change.numbers[0], sequence: change.numbers[1]))
        case "start" where !job.hasStarted: start(&job, id, at: change.numbers[1])
        case "begin" where !job.hasStarted || job.isLoading: start(&job, id, at: change.numbers[0])
        case "wait", "return": wait(&job, id, change.numbers)
        case "cancel": job.isCancelled = true
        case "replace":
            job.label = change.values[0].label
            stored.insert(job.label)
            job.retriesLeft = Self.retries
            job.isCancelled = false
            job.isReplaced = job.task != nil
            world.count(service: .jobReplaced)
        case "end": end(&job, id, as: change.texts[0], error: change.texts[1])
        case _: break
        }
        jobs[id] = job
    }

    private func add(_ id: String, _ change: Change) {
        let key = change.texts[JobText.key.rawValue]
        let enqueued = change.numbers[JobNumber.enqueued.rawValue]
        let isFree = key.isEmpty || !jobs.values.contains { $0.key == key && $0.end == nil }
        world.expect(jobs[id] == nil && isFree, "the job \(id) or its key exists twice")
        world.expect(key != "held" || enqueued >= heldUntil, "\(id) takes a key that is held")
        stored.insert(change.values[0].label)
        jobs[id] = Stored(
            key: key, hasRate: !change.texts[JobText.rateName.rawValue].isEmpty,
            limit: change.texts[JobText.limitName.rawValue], label: change.values[0].label,
            due: change.numbers[JobNumber.due.rawValue])
    }

    private func run(_ job: inout Stored, _ id: String, as task: TaskID) {
        world.expect(job.task == nil && job.end == nil, "the job \(id) gets a second task")
        let holders = jobs.values.count { !$0.limit.isEmpty && $0.task != nil && $0.end == nil }
        world.expect(job.limit.isEmpty || holders < Self.places, "\(id) exceeds its limit")
        job.task = task
        jobOfTask[task] = id
    }

    private func start(_ job: inout Stored, _ id: String, at time: Int64) {
        job.hasStarted = true
        job.isLoading = time < 0
        if job.isLoading { return }
        world.expect(time >= job.due || !hasOneClock, "\(id) starts before it is due")
        guard job.hasRate else { return }
        let earliest = starts.dropLast(Self.count - 1).last.map { $0 + Self.period } ?? 0
        world.expect(time >= earliest || !hasOneClock, "\(id) exceeds its rate")
        starts.append(time)
    }

    /// - Parameter numbers: empty if the job only waits for another task.
    private func wait(_ job: inout Stored, _ id: String, _ numbers: [Int64]) {
        world.expect(!hasSucceeded(job) || job.isReplaced, "the job \(id) waits again after its success")
        if !numbers.isEmpty {
            let left = numbers[4] < 0 ? Self.retries : numbers[4]
            let hasSnoozed = job.task.map { owner.snoozes[$0] != nil } ?? false
            let isRetry = left == job.retriesLeft - 1 && job.task != nil && !hasSnoozed
            world.expect(isRetry || left == job.retriesLeft, "\(id) has \(left) retries left")
            if isRetry {
                world.count(service: .jobRetried)
                job.retryTimes.insert(numbers[1])
                let isLate = numbers[1] >= job.due + Self.backoff / 2
                world.expect(isLate || !hasOneClock, "\(id) is retried without its backoff")
            }
            job.retriesLeft = left
            job.due = numbers[1]
        }
        world.expect(!job.isLoading, "an attempt of \(id) does not count against its rate")
        job.task = nil
        job.hasStarted = false
        job.isReplaced = false
    }

    private func end(_ job: inout Stored, _ id: String, as state: String, error: String) {
        let right =
            job.isCancelled || job.task == nil ? "cancelled" : hasSucceeded(job) ? "succeeded" : "failed"
        // A request that is still open when the task is taken back is not stored.
        let isRight = state == right || state == "cancelled" && right == "failed" && !job.hasStarted
        world.expect(job.end == nil && isRight, "\(id) ends twice, or not as \(right)")
        job.end = state
        guard state != "cancelled", let task = job.task else { return }
        world.expect(!job.isReplaced, "\(id) ends without a run for its latest arguments")
        world.expect(calls[task] ?? job.label == job.label, "\(id) ends with a run for older arguments")
        let isLost = error.contains("worker") || error.contains("executor")
        world.expect(state != "failed" || job.retriesLeft == 0 || isLost, "\(id) fails with retries left")
    }

    private func hasSucceeded(_ job: Stored) -> Bool {
        job.task.map { owner.auditor.succeeded.contains($0) } ?? false
    }

    func starts(_ task: TaskID, argument: UInt64) -> Bool? {
        let label = EncodedValue.label(ofArgument: argument)
        guard let left = failures[label] else { return nil }
        world.count(service: .jobRan)
        world.expect(calls.updateValue(label, forKey: task) == nil, "the task \(task) of a job starts twice")
        guard let id = jobOfTask[task] else {
            world.expect(false, "the task \(task) of a job starts before it is stored")
            return true
        }
        world.expect(!neverBegun.contains(id), "the job \(id) starts, and was cancelled before it began")
        if world.random.happens(200) {
            world.count(service: .jobSnoozed)
            owner.snoozes[task] = owner.aWhile()
            return false
        }
        failures[label] = max(left - 1, 0)
        return left == 0
    }

    var debt: String? { jobs.filter { $1.end == nil }.keys.min().map { "the job \($0) never ends" } }
}
