import Services
import TaskModel
import TestTraits
import Testing
import Wire

private let second: Microseconds = 1_000_000
private let day = 86_400 * second

extension HostRig {
    fileprivate func fail(_ error: String = "OSError: down", bytes: Int = 1) {
        let task = unfinished[0]
        let attempt = nextAttempt(of: task)
        host.offerOutcome(of: task) { _ in
            var outcome = KeptOutcome(.exception, attempt: attempt, problem: error, record: [filled(bytes)])
            outcome.output = [EncodedValue(.raw, Array("printed".utf8))]
            return outcome
        }
        endTask(.failed(error))
    }

    /// Repeats a verb for many jobs to its end, and returns how many each call has changed.
    fileprivate func changeAll(_ verb: String, _ filter: [String: NeutralValue] = [:]) throws
        -> [NeutralValue]
    {
        var (counts, arguments) = ([NeutralValue](), filter)
        arguments["many"] = .bool(true)
        repeat {
            let step = try call("jobs", verb, "all", arguments).value
            counts.append(try #require(step["changed"]))
            (arguments["after"], arguments["until"]) = (step["next"], step["until"])
        } while arguments["after"] != .null
        return counts
    }
}

private func filled(_ count: Int) -> EncodedValue { EncodedValue(.raw, [UInt8](repeating: 7, count: count)) }

@Suite(.clockless) struct FailedJobsTests {
    private let rig = HostRig(now: 1_800_000_000 * second, bytesMax: 4_000_000)

    @Test(arguments: [false, true]) func aFailedJobKeepsAllForTwoWeeks(fromSnapshot: Bool) throws {
        try rig.enqueue("a")
        try rig.enqueue("brief", ["keep_us": .int(day)])
        for _ in 0..<2 { rig.fail() }
        try rig.failOver(after: 14 * day - second, fromSnapshot: fromSnapshot)
        let shown = try rig.call("jobs", "show", "a").value
        #expect(try shown["stdout"] == .string("printed") && rig.status("brief") == nil)
        #expect(try rig.call("jobs", "arguments", "a").values == [EncodedValue(.neutral, [0x90])])
        #expect(try rig.changeAll("retry") + rig.changeAll("retry") == [.int(1), .int(0)])
        rig.fail("KeyError: 7")
        try rig.failOver(after: 0, fromSnapshot: fromSnapshot)
        guard case .array(let errors)? = try rig.call("jobs", "show", "a").value["errors"] else {
            throw WireError("no list")
        }
        #expect(
            errors.map { $0["attempt"] } == [.int(1), .int(2)] && errors[1]["error"]?.string == "KeyError: 7")
        rig.pass(14 * day + 60 * second)
        #expect(rig.host.bytes == 0 && rig.lasting.isEmpty)
    }

    @Test func aRetryDoesNotTakeTheKeyOfAnotherJob() throws {
        try rig.enqueue("a", ["key": .string("k")])
        rig.fail()
        try rig.enqueue("b", ["key": .string("k")])
        #expect(
            try rig.call("jobs", "retry", "a").value["skipped"]?["an unfinished job has the same key"]
                == .int(1))
        rig.fail()
        #expect(try rig.call("jobs", "retry", "a").value["changed"] == .int(1))
        try rig.failOver(after: 0, fromSnapshot: true)
        #expect(try rig.enqueue("c", ["key": .string("k")]) == "a")
    }

    @Test func pausedJobsKeepNoTurnOfTheirRate() throws {
        let rate: [String: NeutralValue] = [
            "rate": .string("r"), "rate_count": .int(1), "rate_period_us": .int(1),
        ]
        for id in ["a", "b"] { try rig.enqueue(id, of: "1@shop", rate) }
        try rig.enqueue("other", of: "2@mail", rate)
        #expect(
            try rig.call("jobs", "pause", "shop:f").value == .bool(true) && rig.cancelled == [rig.tasks[0]])
        try rig.failOver(after: 0, fromSnapshot: true)
        rig.takeBackTask()
        rig.pass(day / 100)
        #expect(
            try rig.status("other") == "succeeded" && rig.status("a", "error")?.contains("paused") == true)
        #expect(try rig.call("jobs", "resume", "f").isError)
        #expect(try rig.call("jobs", "resume", "shop:f").value == .bool(true))
        rig.succeed()
        rig.pass(second)
        #expect(try rig.status("a") == "succeeded" && rig.status("b") == "succeeded")
    }

    @Test func finishedJobsGiveWayAndFailedOnesOnlyAfterAWarning() throws {
        for number in 0..<3 {
            try rig.enqueue("failed \(number)")
            rig.fail(bytes: 1_000_000)
        }
        for number in 0..<10 {
            try rig.enqueue("\(number)")
            rig.succeed(bytes: 400_000)
        }
        #expect(try rig.status("7") == nil && rig.status("8") == "succeeded" && rig.host.bytes <= 4_000_000)
        #expect(
            try !rig.call("queues", "put", "q", ["wait": .bool(false)], values: [filled(1_500_000)]).isError)
        rig.pass(29 * second)
        #expect(try rig.status("9") == nil && rig.status("failed 0") == "failed")
        #expect(rig.warnings.contains { $0.contains("are dropped when it is full") })
        rig.pass(2 * second)
        #expect(try rig.status("failed 0") == nil && rig.status("failed 1") == "failed")
    }

    @Test func theFunctionThatFillsTheMemoryLosesItsOwnJobs() throws {
        try rig.enqueue("report", of: "1@reports")
        rig.succeed(bytes: 100_000)
        for number in 0..<30 {
            try rig.enqueue("\(number)")
            rig.succeed(bytes: 400_000)
        }
        #expect(try rig.status("report") == "succeeded" && rig.host.bytes <= 4_000_000)
        #expect(try rig.status("20") == nil && rig.status("29") == "succeeded")
    }

    @Test func neitherAnIdNorAnEmptyFilterStandsForAllJobs() throws {
        try rig.enqueue("a")
        rig.fail()
        for verb in ["retry", "delete", "cancel_many", "run_now"] {
            for id in ["*", "all"] {
                #expect(try rig.call("jobs", verb, id).value == .null)
                #expect(try rig.call("jobs", verb, id, ["state": .string("failed")]).value == .null)
            }
            for name in ["error", "function"] {
                #expect(try rig.call("jobs", verb, "all", ["many": .bool(true), name: .string("")]).isError)
            }
        }
        #expect(try rig.status("a") == "failed")
        #expect(try rig.changeAll("delete") == [.int(1)])
    }

    @Test(arguments: ["classes", "namespaces", "pickles.classes", "pickles.namespaces"])
    func argumentsWithCodeOfAScriptAreNotUpdated(module: String) throws {
        try rig.enqueue("a", of: "1@old", ["delay_us": .int(second)])
        try rig.enqueue("b", of: "2@new", ["delay_us": .int(second)])
        let pickle = EncodedValue(.pickle, Array("isthmus_bridge.\(module)".utf8))
        _ = try rig.call("jobs", "enqueue", "c", ["definition": .string("1@old")], values: [pickle])
        for (id, count) in [("a", Int64(1)), ("c", 0)] {
            let reply = try rig.call("jobs", "update", id, ["definition": .string("2@new")])
            #expect(reply.value["changed"] == .int(count))
        }
    }

    @Test func manyJobsAreListedAndChangedInSteps() throws {
        let rig = HostRig(now: 1_800_000_000 * second)
        for number in 0..<300 { try rig.enqueue("\(number)", ["delay_us": .int(day)]) }
        #expect(try rig.changeAll("cancel_many") == [.int(241), .int(59)])
        let page = try rig.call("jobs", "list_page", "", ["limit": .int(2), "before": .int(50)]).value
        #expect(page["next"] == .int(48))
        #expect(try rig.changeAll("retry") == [.int(0), .int(0)])
        #expect(try rig.changeAll("delete", ["state": .string("cancelled")]) == [.int(241), .int(59)])
        rig.pass(61 * second)
        #expect(rig.host.bytes == 0 && rig.lasting.isEmpty)
    }

    @Test(arguments: UInt64(1)...20) func aSnapshotGivesTheSameJobsAsTheLog(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        func draw(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
        func view() throws -> [NeutralValue] {
            try ["list", "list_functions"].map { try rig.call("jobs", $0, "").value }
        }
        for step in 0..<150 {
            let (id, module) = ("\(draw(step + 1))", draw(2))
            switch draw(15) {
            case 0...2:
                let rules: [String: NeutralValue] = [
                    "key": .string("\(draw(20))"), "delay_us": .int(Int64(draw(2)) * second),
                    "limit": draw(2) == 0 ? .string("\(draw(2))") : .null, "replace": .bool(step % 3 == 0),
                    "key_hold_us": .int(step % 3 == 1 ? second : 0),
                ]
                try rig.enqueue("\(step)", of: "\(module)@m\(module)", rules)
            case 3 where !rig.unfinished.isEmpty: rig.succeed()
            case 4 where !rig.unfinished.isEmpty, 5 where !rig.unfinished.isEmpty: rig.fail()
            case 6: _ = try rig.begin("jobs", ["retry", "delete", "cancel"][draw(3)], id)
            case 7: _ = try rig.changeAll("retry", ["function": .string("m\(module):f")])
            case 8: _ = try rig.call("jobs", "update", id, ["definition": .string("\(module)@m\(module)")])
            case 9: _ = try rig.call("jobs", draw(2) == 0 ? "pause" : "resume", "m\(module):f")
            case 10:
                let (before, bytes) = (try view(), rig.host.bytes)
                try rig.failOver(after: 0, fromSnapshot: draw(2) == 0)
                #expect(try view() == before && rig.host.bytes == bytes)
            case 11 where !rig.unfinished.isEmpty:
                let endings: [KeptOutcome.Ending] = [.ordinary, .snoozed(second), .crashed, .workerDied]
                rig.failAttempt(endings[draw(4)], retries: 2, backoff: second)
            case 12 where !rig.unfinished.isEmpty: rig.start(rig.unfinished[0])
            case 13: _ = try rig.call("jobs", "run_now", id)
            default: rig.pass(Int64(draw(900_000)), endingTasks: false)
            }
        }
        for module in 0..<2 { _ = try rig.call("jobs", "resume", "m\(module):f") }
        while !rig.unfinished.isEmpty { rig.succeed() }
        rig.pass(15 * day)
        #expect(rig.host.bytes == 0 && rig.lasting.isEmpty)
    }
}
