import Services
import TaskModel
import TestTraits
import Testing
import Wire

private let (second, minute, hour): (Int64, Int64, Int64) = (1_000_000, 60_000_000, 3_600_000_000)
private let day = 24 * hour

@Suite(.clockless, .needs(.timeZones)) struct SchedulesTests {
    private let start: Microseconds
    private let rig: HostRig

    init() throws {
        start = try seconds("2027-03-27T00:00Z") * second
        rig = HostRig(now: start)
    }

    @discardableResult private func put(
        _ timing: [String: NeutralValue], missed: String = "once", overlap: String = "allow",
        name: String = "s",
        function: String = "f"
    ) throws -> NeutralValue {
        let others: [String: NeutralValue] = [
            "kind": .int(1), "digest": .bytes([UInt8](repeating: 0, count: 16)),
            "function": .string(function),
            "missed": .string(missed), "overlap": .string(overlap),
        ]
        let values = [EncodedValue(.neutral, [0xa1, 0x66]), EncodedValue(.neutral, [0x90])]
        return try rig.call("schedules", "put", name, timing.merging(others) { $1 }, values: values).value
    }

    private func every(_ time: Microseconds) -> [String: NeutralValue] { ["every_us": .int(time)] }

    private func cron(_ text: String, _ zone: String = "UTC") -> [String: NeutralValue] {
        ["cron": .string(text), "timezone": .string(zone)]
    }

    private func status() throws -> NeutralValue {
        guard case .array(let rows) = try rig.call("schedules", "list", "s").value else { return .null }
        return rows.first ?? .null
    }

    @Test func anIntervalDoesNotDrift() throws {
        #expect(try put(every(second / 4)) == .int(start + second / 4))
        rig.pass(50 * second)
        #expect(rig.tasks.count == 200)
        #expect(try status()["last"] == .int(start + 50 * second))
        #expect(try status()["last_task"] == .string("\(rig.tasks[199])"))
    }

    @Test func anExpressionFollowsItsZone() throws {
        #expect(try put(cron("0 3 * * *", "Europe/Berlin")) == .int(start + 2 * hour))
        rig.pass(day)
        #expect(try status()["next"] == .int(start + day + hour))
        #expect(rig.tasks.count == 1)
    }

    @Test(arguments: [false, true]) func eachTickHasOneTaskAcrossAFailover(_ fromSnapshot: Bool) throws {
        try put(every(second), missed: "skip")
        rig.pass(3 * second, endingTasks: false)
        rig.endTask(.failed("boom"))
        try put(every(second), missed: "skip", function: "g")
        rig.pass(second, endingTasks: false)
        let (before, unfinished) = (try status(), rig.unfinished)
        #expect(Set(try rig.failOver(after: 0, fromSnapshot: fromSnapshot)) == Set(unfinished))
        #expect(try status() == before)
        try rig.failOver(after: 61 * second, fromSnapshot: fromSnapshot)
        #expect(rig.tasks.count == 65)
        #expect(try status()["skipped"] == .int(0))
    }

    @Test(arguments: [("once", 1), ("skip", 0), ("all", 10)], [false, true])
    func olderTicksFollowTheRule(_ rule: (name: String, runs: Int), _ isCron: Bool) throws {
        try put(isCron ? cron("@hourly") : every(hour), missed: rule.name)
        try rig.failOver(after: 10 * hour + 61 * second)
        #expect(rig.tasks.count == rule.runs)
        #expect(try status()["skipped"] == NeutralValue(10 - rule.runs))
        #expect(try status()["next"] == .int(start + 11 * hour))
    }

    @Test(arguments: [false, true]) func aJumpOfDecadesMakesUpForABoundedNumber(_ isCron: Bool) throws {
        try put(isCron ? cron("* * * * *") : every(minute), missed: "all")
        rig.jump(to: start + 20_000 * day + second)
        #expect(rig.tasks.count == 1_000)
        rig.endTask()
        #expect(rig.tasks.count == 1_001)
        #expect(try status()["skipped"] == .int(isCron ? 10_000 : 20_000 * 1_440 - 1_001))
        #expect(try status()["next"] == .int(start + 20_000 * day + minute))
    }

    @Test func aClockThatIsSetBackALittleRepeatsNoTick() throws {
        try put(cron("@hourly"))
        try put(every(10 * minute), name: "t")
        rig.pass(hour)
        rig.jump(to: start + hour - 50 * second)
        rig.pass(5 * minute)
        #expect(rig.tasks.count == 7)
    }

    @Test func aClockThatIsSetBackFarDoesNotSilenceASchedule() throws {
        try put(cron("@hourly"))
        try put(every(10 * minute), name: "t")
        rig.jump(to: start - hour)
        rig.pass(hour)
        #expect(rig.tasks.count == 6)
        rig.jump(to: start - 400 * day)
        rig.pass(hour)
        #expect(rig.tasks.count == 13)
    }

    @Test(arguments: [("allow", 3, 0, 3), ("skip", 1, 2, 1), ("wait", 1, 0, 3)])
    func overlappingTicksFollowTheRule(_ overlap: String, _ atOnce: Int, _ skipped: Int, _ all: Int) throws {
        try put(every(second), overlap: overlap)
        rig.pass(3 * second, endingTasks: false)
        #expect(try status()["running"] == NeutralValue(atOnce))
        while !rig.unfinished.isEmpty {
            #expect(rig.unfinished.count <= atOnce)
            rig.endTask()
        }
        #expect(rig.tasks.count == all)
        #expect(try status()["skipped"] == NeutralValue(skipped))
    }

    @Test func ticksThatWaitForLongAreMissed() throws {
        try put(every(hour), overlap: "wait")
        rig.pass(5 * hour + 2 * minute, endingTasks: false)
        while !rig.unfinished.isEmpty { rig.endTask() }
        #expect(rig.tasks.count == 2)
        #expect(try status()["skipped"] == .int(3))
    }

    @Test func puttingItAgainKeepsItsProgressAndSeesEarlierRuns() throws {
        try put(cron("0 * * * *"), overlap: "skip")
        rig.pass(hour + minute, endingTasks: false)
        #expect(try put(cron("@hourly"), overlap: "skip", function: "g") == .int(start + 2 * hour))
        rig.pass(hour, endingTasks: false)
        let row = try status()
        #expect([row["function"], row["runs"], row["skipped"]] == [.string("g"), .int(1), .int(1)])
        rig.endTask()
        #expect(rig.closedJobs == [rig.tasks[0].session])
        rig.pass(hour)
        #expect(rig.tasks.map(\.session).count { $0 != rig.tasks[0].session } == 1)

        let now = rig.host.now
        #expect(try put(every(day)) == .int(now + day))
        #expect(try status()["runs"] == .int(0))
        rig.pass(hour)
        #expect(try put(every(day)) == .int(now + day))
    }

    @Test func failuresAreCountedAndTheLastIsKept() throws {
        try put(every(second))
        rig.pass(3 * second, endingTasks: false)
        for end in [TaskEnd.failed("boom"), .notRun("no worker"), .succeeded] { rig.endTask(end) }
        #expect(try status()["failures"] == .int(2))
        #expect(try status()["last_error"] == .string("task \(rig.tasks[1]) failed: no worker"))
    }

    @Test func aRemovedScheduleLetsItsRunsEndAndKeepsNothing() throws {
        try put(every(second))
        rig.pass(second, endingTasks: false)
        #expect(try rig.call("schedules", "remove", "s").value == .bool(true))
        #expect(try rig.call("schedules", "remove", "s").value == .bool(false))
        #expect(try rig.failOver(after: hour, fromSnapshot: true) == rig.tasks)
        rig.endTask()
        #expect(rig.closedJobs == rig.tasks.map(\.session))
        #expect(rig.host.bytes == 0 && rig.host.wakeUp == .max)
    }

    @Test(arguments: ["remove", "pause"]) func ticksThatHaveNotBegunAreDropped(by verb: String) throws {
        try put(every(second))
        rig.pass(3 * second, endingTasks: false)
        #expect(try rig.call("schedules", verb, "s").value == .bool(true) && rig.cancelled == Set(rig.tasks))
        rig.endTask(.cancelled("on request"))
        guard verb == "pause" else { return }
        #expect(try status()["skipped"] == .int(1) && status()["failures"] == .int(0))
        rig.pass(second, endingTasks: false)
        _ = try rig.call("schedules", "run", "s")
        try rig.failOver(after: 0, fromSnapshot: true)
        #expect(rig.tasks.count == 4 && !rig.cancelled.contains(rig.tasks[3]))
    }

    @Test func whatIsWrongIsRefusedAndChangesNothing() throws {
        try put(every(hour))
        let before = try status()
        let refusals = [
            (try put(cron("0 25 * * *")), "\"0 25 * * *\" is wrong at position 3: expected an hour"),
            (try put(cron("")), "position 1"), (try put(cron("0 0 30 2 *")), "never fires"),
            (try put(cron("0 */24 8-14 3 */7", "America/Havana")), "never fires"),
            (try put(cron(String(repeating: "1,", count: 600))), "at most 1000 bytes"),
            (try put(cron("@daily", "Berlin")), "time zone \"Berlin\" is unknown"),
            (try put(every(9_999)), "from 10 ms"), (try put(every(0)), "from 10 ms"),
            (try put(every(.max)), "100 years"), (try put([:]), "either"),
            (try put(every(hour).merging(cron("@daily")) { $1 }), "either"),
            (try put(every(hour), missed: "some"), "once, skip, all"),
            (try put(every(hour), overlap: "queue"), "allow, skip, wait"),
        ]
        for (error, words) in refusals {
            #expect(
                error["code"] == .string("invalid") && error["message"]?.string?.contains(words) == true,
                "\(error)")
        }
        #expect(try status() == before)
    }
}
