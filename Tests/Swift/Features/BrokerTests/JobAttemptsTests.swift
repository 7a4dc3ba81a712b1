import Services
import TaskModel
import TestTraits
import Testing
import Wire

private let second: Microseconds = 1_000_000
private let hour = 3_600 * second

extension HostRig {
    /// The oldest task fails. The job has so many retries, and the nth comes after n times the backoff.
    func failAttempt(
        _ ending: KeptOutcome.Ending = .ordinary, retries: Int64 = 0, backoff: Microseconds = 0
    ) {
        let attempt = nextAttempt(of: unfinished[0])
        host.offerOutcome(of: unfinished[0]) { _ in
            var outcome = KeptOutcome(.exception, attempt: attempt, problem: "OSError: down", record: [])
            outcome.ending = ending
            outcome.retries = KeptOutcome.Retries(count: retries) { $0 * backoff }
            return outcome
        }
        endTask(.failed("OSError: down"))
    }

    /// The scheduler ends the oldest task without an attempt.
    func takeBackTask(_ status: OutcomeStatus = .cancelled) {
        host.offerOutcome(of: unfinished[0]) { _ in
            var outcome = KeptOutcome(status, attempt: 0, problem: "", record: [])
            if status == .refused { outcome.ending = .schedulerLost }
            outcome.retries = KeptOutcome.Retries(count: 3) { $0 * hour }
            return outcome
        }
        endTask(.cancelled(""))
    }

    fileprivate func number(_ id: String, _ field: String) throws -> NeutralValue? {
        try call("jobs", "status", id).value[field]
    }

    fileprivate func edit(_ value: UInt8, _ rules: [String: NeutralValue] = [:]) throws -> String? {
        let rules = rules.merging(["key": .string("k"), "replace": .bool(true)]) { $1 }
        return try enqueue("edit \(value)", rules, arguments: [0x91, value])
    }
}

@Suite(.clockless) struct JobAttemptsTests {
    private let rig = HostRig(now: 1_800_000_000 * second)
    private let twoASecond: [String: NeutralValue] = [
        "rate": .string("r"), "rate_count": .int(2), "rate_period_us": .int(second),
    ]

    private func expectNothingLeft() {
        rig.pass(15 * 24 * hour)
        #expect(rig.host.bytes == 0 && rig.lasting.isEmpty && rig.host.wakeUp == .max)
    }

    @Test(arguments: [false, true]) func aJobIsRetryableUntilItsBackoffEnds(fromSnapshot: Bool) throws {
        func expect(_ state: String) throws {
            let totals = try rig.call("jobs", "list_totals", "").value
            guard case .array(let rows) = totals else { preconditionFailure("the totals are a list") }
            #expect(try rig.status("a") == state)
            for name in ["scheduled", "retryable", "waiting"] {
                let count = NeutralValue.int(name == state ? 1 : 0)
                let counts = try rig.call("jobs", "list_counts", "", ["state": .string(name)]).value
                #expect(rows[0][name] == count && counts["states"]?[name] == count)
            }
        }
        try rig.enqueue("a")
        rig.failAttempt(retries: 1, backoff: hour)
        try expect("retryable")
        try rig.failOver(after: hour / 2, fromSnapshot: fromSnapshot)
        try expect("retryable")
        rig.pass(hour, endingTasks: false)
        try expect("waiting")
    }

    @Test func aWaitThatTimesOutIsToldWhatHoldsUpTheJob() throws {
        rig.host.describePools = { _ in ["no node joins"] }
        try rig.enqueue("retried")
        rig.failAttempt(retries: 1, backoff: hour)
        let retried = "it is retryable; attempt 1 has failed, and is retried: OSError: down"
        #expect(try rig.timeOutWaiting(for: "retried") == retried)

        // Their arguments fill the 64 MiB of room for tasks, so that the last job gets none.
        let count = 4 << 20
        let arguments: [UInt8] = [0x91, 0xc6, 0, 0x40, 0, 0] + [UInt8](repeating: 0, count: count)
        let last = (64 << 20) / count
        for number in 0...last { try rig.enqueue("\(number)", arguments: arguments) }
        #expect(try rig.status("\(last)", "task") == nil)
        for id in ["0", "\(last)"] {
            #expect(try rig.timeOutWaiting(for: id) == "it is waiting; no node joins")
        }
    }

    @Test(arguments: [false, true]) func aBackoffHasNoTaskAndOutlastsLeaders(fromSnapshot: Bool) throws {
        try rig.enqueue("a")
        for retry in Int64(1)...2 {
            rig.failAttempt(retries: 2, backoff: hour)
            let before = try rig.call("jobs", "status", "a").value
            #expect(before["due"] == .int(rig.host.now + retry * hour) && before["task"] == .null)
            #expect(try rig.failOver(after: retry * hour - 1, fromSnapshot: fromSnapshot).isEmpty)
            #expect(try rig.call("jobs", "status", "a").value == before && rig.unfinished.isEmpty)
            rig.pass(1, endingTasks: false)
        }
        rig.failAttempt(retries: 2, backoff: hour)
        #expect(try rig.status("a") == "failed" && rig.number("a", "attempt") == .int(3))
        expectNothingLeft()
    }

    @Test func aJobThatVersion2HasLeftInBackoffGetsItsDueTime() throws {
        try rig.enqueue("a")
        rig.start(rig.tasks[0])
        let failed = rig.host.now
        rig.store(Change("error", "a", [1, failed, 2], texts: ["OSError: down"]))
        try rig.failOver(after: second)
        rig.takeBackTask(.refused)
        #expect(try rig.number("a", "due") == .int(failed + hour) && rig.unfinished.isEmpty)
        #expect(try rig.status("a") == "retryable")
    }

    @Test(arguments: [KeptOutcome.Ending.ordinary, .crashed, .workerLeft, .snoozed(0)])
    func everyAttemptTakesATurnOfTheRate(after ending: KeptOutcome.Ending) throws {
        try rig.enqueue("a", twoASecond)
        for _ in 0..<2 { rig.failAttempt(ending, retries: 9) }
        rig.pass(second - 1, endingTasks: false)
        #expect(rig.unfinished.isEmpty)
        rig.pass(1, endingTasks: false)
        #expect(rig.unfinished.count == 1)
    }

    @Test(arguments: ["is loaded", "ends", "has had its time"], [false, true])
    func aTurnCountsOnceFromWhenTheAttempt(_ event: String, failsOver: Bool) throws {
        let rate = twoASecond.merging(["rate_count": .int(1)]) { $1 }
        for id in ["a", "b"] { try rig.enqueue(id, rate) }
        func loads(until end: Microseconds) {
            let task = rig.tasks[0]
            rig.host.follower(of: task)?.attemptLoads(AttemptID(task: task, number: 1), until: end, rig.host)
            rig.start(task)
            rig.jump(to: rig.host.now)
        }
        loads(until: .max)
        if failsOver { try rig.failOver(after: 0, fromSnapshot: true) }
        if event == "has had its time" { loads(until: rig.host.now + hour) }
        rig.pass(hour, endingTasks: false)
        if event == "is loaded" { loads(until: rig.host.now) }
        if event == "ends" { rig.succeed() }
        rig.pass(second - 1, endingTasks: false)
        #expect(rig.tasks.count == 1)
        rig.pass(1, endingTasks: false)
        #expect(rig.tasks.count == 2)
    }

    @Test(arguments: [(KeptOutcome.Ending.crashed, 3), (.workerDied, 3), (.workerLeft, 21)])
    func lossesAreCountedThroughLeaders(ending: KeptOutcome.Ending, attempts: Int) throws {
        try rig.enqueue("a")
        for _ in 0..<attempts {
            #expect(try rig.status("a") == "waiting")
            rig.failAttempt(ending)
            try rig.failOver(after: 0, fromSnapshot: true)
        }
        #expect(try rig.status("a") == "failed")
    }

    @Test func aLostSchedulerUsesUpNothing() throws {
        try rig.enqueue("a")
        for _ in 0..<30 {
            rig.start(rig.unfinished[0])
            try rig.failOver(after: 0)
            rig.takeBackTask(.refused)
        }
        rig.succeed()
        #expect(try rig.status("a") == "succeeded" && rig.number("a", "attempt") == .int(31))
    }

    @Test func aSnoozeGivesItsAttemptBack() throws {
        try rig.enqueue("a")
        rig.failAttempt(.snoozed(.max))
        try rig.failOver(after: hour, fromSnapshot: true)
        #expect(try rig.status("a") == "scheduled" && rig.number("a", "snoozes") == .int(1))
        #expect(try rig.call("jobs", "run_now", "a").value["changed"] == .int(1))
        #expect(try rig.call("jobs", "run_now", "a").value["changed"] == .int(0))
        rig.failAttempt(retries: 1)
        rig.succeed()
        #expect(try rig.status("a") == "succeeded" && rig.number("a", "attempt") == .int(2))
    }

    @Test(arguments: [false, true]) func aLimitHoldsOnlyItsOwnJobs(fromSnapshot: Bool) throws {
        let account: [String: NeutralValue] = ["limit": .string("a"), "limit_count": .int(2)]
        let slow = twoASecond.merging(["rate_count": .int(3)]) { $1 }
        for number in 0..<30 { try rig.enqueue("\(number)", account.merging(slow) { $1 }) }
        try rig.enqueue("other", slow.merging(["limit": .string("b")]) { $1 })
        try rig.failOver(after: 0, fromSnapshot: fromSnapshot)
        #expect(try rig.tasks.count == 3 && rig.status("other", "task") != nil)
        #expect(try rig.status("2", "error") == "all places of the limit a are taken")
        #expect(try rig.call("jobs", "cancel", "2").value == .bool(true))
        rig.failAttempt(retries: 1, backoff: hour)
        rig.pass(second, endingTasks: false)
        #expect(try rig.status("3", "task") != nil && rig.status("4", "task") == nil)
        while !rig.unfinished.isEmpty { rig.succeed() }
        rig.pass(hour)
        #expect(try rig.status("0") == "succeeded" && rig.status("29") == "succeeded")
        expectNothingLeft()
    }

    @Test(arguments: [false, true]) func anInterruptedJobStaysTheFirstOfItsLimit(crashes: Bool) throws {
        for id in ["a", "b"] { try rig.enqueue(id, ["limit": .string("account")]) }
        try rig.failOver(after: second)
        if crashes { rig.failAttempt(.crashed) } else { rig.takeBackTask(.refused) }
        #expect(try rig.status("a", "task") != nil && rig.status("b", "task") == nil)
        for _ in 0..<2 { rig.succeed() }
        #expect(try rig.status("b") == "succeeded")
    }

    @Test(arguments: [false, true]) func aJobThatCannotRunKeepsNoPlace(isPaused: Bool) throws {
        let account: [String: NeutralValue] = ["limit": .string("a")]
        for id in ["a", "b"] { try rig.enqueue(id, of: "1@shop", account) }
        try rig.enqueue("other", of: "2@mail", account)
        if isPaused {
            _ = try rig.call("jobs", "pause", "shop:f")
            rig.takeBackTask()
        } else {
            rig.endTask(.notRun("no gpu"))
        }
        rig.succeed()
        #expect(try rig.status("other") == "succeeded")
        _ = try rig.call("jobs", "resume", "shop:f")
        rig.pass(0, endingTasks: false)
        for _ in 0..<2 {
            rig.pass(2 * second, endingTasks: false)
            rig.succeed()
        }
        #expect(try rig.status("a") == "succeeded" && rig.status("b") == "succeeded")
    }

    @Test func aKeyHoldsAfterItsJobWasDroppedForRoom() throws {
        let rig = HostRig(now: 1_800_000_000 * second, bytesMax: 100_000)
        try rig.enqueue("a", ["key": .string("k"), "key_hold_us": .int(hour)])
        for number in 0..<5 {
            rig.succeed(bytes: 40_000)
            try rig.enqueue("\(number)")
        }
        try rig.failOver(after: hour - 1, fromSnapshot: true)
        #expect(try rig.status("a") == nil && rig.enqueue("b", ["key": .string("k")]) == "a")
        rig.pass(1)
        #expect(try rig.enqueue("b", ["key": .string("k")]) == "b")
    }

    @Test func anUpdateTakesBackATaskThatWaitsForASlot() throws {
        try rig.enqueue("a", of: "1@old")
        try rig.enqueue("b", of: "2@new", ["delay_us": .int(hour)])
        #expect(
            try rig.call("jobs", "update", "a", ["definition": .string("2@new")]).value["changed"] == .int(1))
        try rig.failOver(after: 0, fromSnapshot: true)
        #expect(rig.cancelled == [rig.tasks[0]])
        rig.takeBackTask()
        rig.succeed()
        #expect(try rig.status("a") == "succeeded" && rig.status("a", "path") == "new:f")
        expectNothingLeft()
    }

    @Test func anAttemptThatFailsWithOldCodeUsesUpNoRetry() throws {
        try rig.enqueue("a", of: "1@old")
        try rig.enqueue("b", of: "2@new", ["delay_us": .int(hour)])
        _ = try rig.call("jobs", "update", "a", ["definition": .string("2@new")])
        try rig.failOver(after: 0, fromSnapshot: true)
        rig.failAttempt()
        #expect(try rig.status("a") == "waiting")
        rig.failAttempt()
        #expect(try rig.status("a") == "failed")
    }

    /// The service may not know yet that the attempt has begun.
    @Test(arguments: [false, true], [false, true]) func editsDuringARunGiveOneMore(isKnown: Bool, fails: Bool)
        throws
    {
        let id = try #require(try rig.edit(1))
        if isKnown { rig.start(rig.tasks[0]) }
        #expect(try rig.edit(2) == id && rig.edit(3, ["delay_us": .int(5 * second)]) == id)
        try rig.failOver(after: 0, fromSnapshot: true)
        if fails { rig.failAttempt() } else { rig.succeed() }
        #expect(try rig.status(id) == "scheduled")
        rig.pass(5 * second, endingTasks: false)
        rig.succeed()
        #expect(try rig.status(id) == "succeeded" && rig.arguments == [[0x91, 1], [0x91, 3]])
        expectNothingLeft()
    }

    @Test func anEditOutlastsAnEarlierCancellation() throws {
        let id = try #require(try rig.edit(1))
        rig.start(rig.tasks[0])
        _ = try rig.call("jobs", "cancel", id)
        #expect(try rig.edit(2) == id)
        rig.takeBackTask()
        rig.succeed()
        #expect(try rig.status(id) == "succeeded" && rig.arguments.last == [0x91, 2])
    }

    @Test func theSessionsOfOneClientSplitItsShare() throws {
        for name in (0..<500).map(String.init) { try rig.enqueue(name, of: name) }
        let sessions = Set(rig.tasks.map(\.session))
        #expect(sessions.count == 8 && sessions.allSatisfy { rig.shares[$0] == 8 })
        while !rig.unfinished.isEmpty { rig.succeed() }
        expectNothingLeft()
        #expect(Set(rig.closedJobs) == sessions)
    }

    @Test(arguments: [
        ["replace": NeutralValue.bool(true)], ["key_hold_us": .int(1)], ["limit_count": .int(1)],
        ["limit": .string("")], ["limit": .string("a"), "limit_count": .int(0)],
        ["key": .string("k"), "replace": .bool(true), "key_hold_us": .int(1)],
    ])
    func rulesThatCannotHoldAreRefused(_ rules: [String: NeutralValue]) throws {
        #expect(try rig.enqueue("a", rules) == nil && rig.status("a") == nil)
    }
}
