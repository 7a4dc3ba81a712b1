import Services
import TaskModel
import TestTraits
import Testing
import Wire

private let second: Microseconds = 1_000_000
private let day = 86_400 * second

extension HostRig {
    /// The job of this task asks for a step. Returns a function that has the reply, once there is one.
    @discardableResult fileprivate func step(
        _ name: String, in task: TaskID, _ more: [String: NeutralValue] = [:]
    ) throws -> () -> ServiceReply? {
        let arguments: [String: NeutralValue] = [
            "name": .string(name), "attempt": .int(Int64(nextAttempt(of: task))), "definition": .string("g"),
            "function": .string("g"), "kind": .int(1), "digest": .bytes([UInt8](repeating: 2, count: 16)),
            "fingerprint": .bytes([1] as [UInt8]),
        ]
        let values = [EncodedValue(.neutral, [0xa1, 0x67]), EncodedValue(.neutral, [0x90])]
        return try begin("jobs", "step", "\(task)", arguments.merging(more) { $1 }, values: values)
    }

    fileprivate func suspend(_ task: TaskID, for name: String) throws -> Bool {
        try call("jobs", "suspend", "\(task)", ["steps": .array([.string(name)])]).value == .bool(true)
    }

    fileprivate func steps(of job: String) throws -> [String] {
        guard case .array(let rows)? = try call("jobs", "steps", job).value["steps"] else { return [] }
        return rows.map { "\($0["name"]?.string ?? "") \($0["state"]?.string ?? "")" }
    }
}

/// Each test has a new leader wherever it says `lead`, which reads either the log or a snapshot.
@Suite(.clockless) struct JobStepsTests {
    private let rig = HostRig(now: 1_800_000_000 * second)

    private func lead(_ fromSnapshot: Bool) throws {
        let before = rig.lasting
        let bytes = rig.host.bytes
        try rig.failOver(after: 0, fromSnapshot: fromSnapshot)
        #expect(rig.lasting == before && rig.host.bytes == bytes)
    }

    private func expectNothingLeft() {
        rig.pass(15 * day)
        #expect(rig.host.bytes == 0 && rig.lasting.isEmpty && rig.host.wakeUp == .max)
    }

    @Test(arguments: [false, true]) func aStepWaitsForTheStoreIfItsWorkerMayOutliveTheLeader(mayOutlive: Bool)
        throws
    {
        rig.host.mayRunAtOnce = !mayOutlive
        try rig.enqueue("a")
        let before = rig.waitsForStore
        try rig.step("charge", in: rig.unfinished[0])
        #expect(rig.unfinished.count == 2 && rig.waitsForStore - before == (mayOutlive ? 1 : 0))
    }

    @Test(arguments: [false, true]) func aSuspendedJobKeepsItsPlaceAndIgnoresItsOutcome(fromSnapshot: Bool)
        throws
    {
        let limit: [String: NeutralValue] = ["limit": .string("one")]
        try rig.enqueue("a", limit)
        try rig.enqueue("b", limit)
        let task = rig.unfinished[0]
        let reply = try rig.step("charge", in: task)
        #expect(try reply() == nil && rig.suspend(task, for: "charge"))
        #expect(reply()?.value["suspended"] == .bool(true))
        try lead(fromSnapshot)
        #expect(try rig.step("refund", in: task)()?.value["suspended"] == .bool(true))
        rig.succeed()
        try lead(fromSnapshot)
        #expect(try rig.status("a", "error") == "it waits for the step 'charge'" && rig.unfinished.count == 1)
        rig.succeed(bytes: 2)
        #expect(
            try rig.status("a", "task") == "\(rig.unfinished[0])"
                && rig.nextAttempt(of: rig.unfinished[0]) == 1)
        try lead(fromSnapshot)
        #expect(try rig.step("charge", in: rig.unfinished[0])()?.values.map(\.bytes) == [[7, 7]])
        #expect(try rig.steps(of: "a") == ["charge succeeded"] && rig.unfinished.count == 1)
        rig.succeed()
        rig.succeed()
        expectNothingLeft()
    }

    @Test(arguments: [false, true]) func aSleepKeepsItsEnd(fromSnapshot: Bool) throws {
        func sleep(for time: Microseconds) throws -> NeutralValue {
            try rig.call(
                "jobs", "step", "\(rig.unfinished[0])", ["name": .string("z"), "sleep_us": .int(time)]
            )
            .value
        }
        try rig.enqueue("a")
        #expect(try sleep(for: day)["left_us"] == .int(day) && rig.suspend(rig.unfinished[0], for: "z"))
        rig.failAttempt(.snoozed(0))
        try lead(fromSnapshot)
        rig.pass(day - 1, endingTasks: false)
        #expect(try rig.status("a") == "scheduled" && rig.unfinished.isEmpty)
        rig.pass(1, endingTasks: false)
        try lead(fromSnapshot)
        #expect(try sleep(for: 2 * day)["state"] == .string("succeeded"))
        rig.succeed()
        expectNothingLeft()
    }

    @Test(arguments: ["refund", "ship"], [false, true])
    func aJobThatTakesAnotherWayIsReported(secondWay: String, failsOver: Bool) throws {
        try rig.enqueue("a")
        let first = rig.unfinished[0]
        try rig.step("refund", in: first)
        #expect(try rig.suspend(first, for: "refund"))
        rig.succeed()
        rig.succeed()
        try rig.step(secondWay, in: rig.unfinished[0])
        // A new leader does not know what the running attempt has asked for.
        if failsOver { try lead(false) }
        while !rig.unfinished.isEmpty { rig.succeed() }
        #expect(try rig.status("a") == "succeeded")
        let isReported = rig.warnings.contains { $0.contains("started the step 'refund'") }
        #expect(isReported == (secondWay == "ship" && !failsOver))
    }

    @Test func aStepThatEndsBeforeTheSuspendedAttemptWakesItsJob() throws {
        try rig.enqueue("a")
        let task = rig.unfinished[0]
        _ = try rig.call("jobs", "step", "\(task)", ["name": .string("z"), "sleep_us": .int(second)])
        #expect(try rig.suspend(task, for: "z"))
        rig.pass(second, endingTasks: false)
        try lead(true)
        rig.succeed()
        #expect(try rig.status("a") == "waiting" && rig.unfinished.count == 1)
        #expect(try !rig.suspend(rig.unfinished[0], for: "z"))
    }

    @Test(arguments: [false, true]) func aMismatchFailsTheJobWhateverItReturns(fromSnapshot: Bool) throws {
        try rig.enqueue("a")
        let task = rig.unfinished[0]
        try rig.step("pay", in: task)
        try lead(fromSnapshot)
        let why = try rig.step("pay", in: task, ["fingerprint": .bytes([2] as [UInt8])])()?.value["refused"]
        try lead(fromSnapshot)
        rig.succeed()
        #expect(try rig.status("a") == "failed" && rig.status("a", "error") == why?.string)
        // Its step still runs, and is stopped when the job is dropped.
        rig.pass(15 * day, endingTasks: false)
        #expect(rig.cancelled == Set(rig.unfinished) && rig.cancelled.count == 1)
        rig.succeed()
        expectNothingLeft()
    }

    @Test(arguments: [false, true]) func aCancelledJobEndsAfterItsStepsWhichKeepTheirValues(
        fromSnapshot: Bool
    )
        throws
    {
        try rig.enqueue("a")
        for name in ["done", "stopped"] { try rig.step(name, in: rig.unfinished[0]) }
        _ = try rig.call("jobs", "cancel", "a")
        #expect(rig.cancelled == Set(rig.unfinished) && rig.cancelled.count == 3)
        rig.takeBackTask()
        try lead(fromSnapshot)
        rig.succeed()
        #expect(try rig.status("a") == "waiting")
        rig.takeBackTask()
        try lead(fromSnapshot)
        #expect(
            try rig.status("a") == "cancelled"
                && rig.steps(of: "a") == ["done succeeded", "stopped cancelled"])
        _ = try rig.call("jobs", "retry", "a")
        try lead(fromSnapshot)
        #expect(try rig.steps(of: "a") == ["done succeeded"])
        rig.succeed()
        expectNothingLeft()
    }

    @Test(arguments: [false, true]) func newArgumentsBeginAnew(fromSnapshot: Bool) throws {
        let rules: [String: NeutralValue] = ["key": .string("k"), "replace": .bool(true)]
        func id() throws -> String? {
            try rig.call("jobs", "step_id", "\(rig.unfinished[0])", ["name": .string("z")]).value.string
        }
        try rig.enqueue("a", rules)
        let first = try id()
        rig.start(rig.unfinished[0])
        try rig.enqueue("b", rules, arguments: [0x91, 1])
        _ = try rig.call(
            "jobs", "step", "\(rig.unfinished[0])", ["name": .string("z"), "sleep_us": .int(day)])
        try lead(fromSnapshot)
        #expect(try !rig.suspend(rig.unfinished[0], for: "z") && id() == first)
        rig.succeed()
        try lead(fromSnapshot)
        #expect(try rig.steps(of: "a").isEmpty && id() != first)
        rig.succeed()
        expectNothingLeft()
    }

    @Test func aNewLeaderAsksForThePiecesOfArgumentsAgain() throws {
        try rig.enqueue("a")
        let task = rig.unfinished[0]
        func sendPiece() throws {
            let piece = [EncodedValue(.neutral, [1, 2])]
            _ = try rig.call("jobs", "step_piece", "\(task)", ["name": .string("big")], values: piece)
        }
        try sendPiece()
        try lead(false)
        #expect(try rig.step("big", in: task, ["offset": .int(2)])()?.value == .null)
        try sendPiece()
        #expect(try rig.step("big", in: task, ["offset": .int(2)])()?.value["state"] == .string("waiting"))
        #expect(rig.arguments.last == [1, 2, 0x90])
    }
}
