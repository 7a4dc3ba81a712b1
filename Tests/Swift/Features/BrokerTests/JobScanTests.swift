import Services
import TaskModel
import TestTraits
import Testing
import Wire

private let second: Microseconds = 1_000_000

extension HostRig {
    fileprivate func failed(_ id: String, _ error: String, _ rules: [String: NeutralValue] = [:]) throws {
        try enqueue(id, rules)
        host.attemptStarted(AttemptID(task: unfinished[0], number: 1))
        host.offerOutcome(of: unfinished[0]) { _ in
            KeptOutcome(.exception, attempt: 1, problem: error, record: [])
        }
        endTask(.failed(error))
    }

    /// The answer of a listing, and the turns that it has taken.
    fileprivate func scan(_ verb: String, _ filter: [String: NeutralValue]) throws
        -> (value: NeutralValue, turns: Int)
    {
        let reply = try begin("jobs", verb, "", filter)
        var turns = 1
        while reply() == nil, turns < 10_000 {
            jump(to: max(host.now, host.wakeUp))
            turns += 1
        }
        return (try #require(reply()).value, turns)
    }

    fileprivate func ids(_ filter: [String: NeutralValue]) throws -> [String] {
        try scan("list", filter).value.elements.compactMap { $0["id"]?.string }
    }
}

extension NeutralValue {
    fileprivate var elements: [NeutralValue] { if case .array(let all) = self { all } else { [] } }
}

@Suite(.clockless) struct JobScanTests {
    private let rig = HostRig(now: 1_800_000_000 * second)

    @Test func aSearchInLongErrorsTakesSeveralTurnsInWhichOthersAreAnswered() throws {
        let long = String(repeating: "a", count: 990)
        for number in 0..<600 { try rig.failed("\(number)", number == 0 ? long + "b" : long) }
        let filter: [String: NeutralValue] = ["error": .string(long.prefix(500) + "b")]
        for verb in ["list", "list_page", "list_counts"] { #expect(try rig.scan(verb, filter).turns > 2) }
        let step = try rig.call("jobs", "delete", "all", ["many": .bool(true), "error": .string("none")])
            .value
        #expect(step["next"] != .null)

        let reply = try rig.begin("jobs", "list", "", filter)
        #expect(try rig.status("7") == "failed" && reply() == nil)
        #expect(try rig.call("jobs", "delete", "1").value["changed"] == .int(1))
        rig.pass(second)
        #expect(reply()?.value.elements.map { $0["id"] } == [.string("0")])
    }

    @Test(arguments: UInt64(1)...5) func aSearchFindsWhatContainsItsText(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        func text(_ count: Int) -> String {
            (0..<count).map { _ in random.next() % 3 == 0 ? "ä" : "a" }.joined()
        }
        let errors = (0..<20).map { _ in text(16) }
        for (number, error) in errors.enumerated() { try rig.failed("\(number)", error) }
        for length in 1...17 {
            let wanted = text(length)
            let expected = errors.indices.filter { Array(errors[$0]).firstRange(of: Array(wanted)) != nil }
            #expect(try rig.ids(["error": .string(wanted)]) == expected.reversed().map { "\($0)" })
        }
    }

    @Test func anIdOrAKeyIsFoundOnlyAsAWhole() throws {
        try rig.failed("a503", "card declined", ["key": .string("order-503")])
        try rig.failed("b", "HTTP 503", ["key": .string("order-50")])
        for (text, ids) in [("503", ["b"]), ("a503", ["a503"]), ("order-50", ["b"]), ("order", [])] {
            #expect(try rig.ids(["search": .string(text)]) == ids)
        }
        #expect(try rig.ids(["key": .string("order-50")]) == ["b"])
        for name in ["key", "search", "error_group"] {
            #expect(try rig.call("jobs", "delete", "all", ["many": .bool(true), name: .string("")]).isError)
        }
    }

    @Test(arguments: [
        ("KeyError: order 17 at 10.0.0.1", "KeyError: order 404 at 10.0.0.22", true),
        ("ApiError: HTTP 503 for order 1", "ApiError: HTTP 503  for order 2", true),
        ("ApiError: HTTP 503", "ApiError: HTTP 402", false),
        ("HTTPError: 503, id=7", "HTTPError: 402, id=7", false),
        ("failed with status_code=503", "failed with status_code=402", false),
        ("S3Error: down", "Ec2Error: down", false),
    ])
    func errorsThatDifferInNumbersAreOneGroup(first: String, other: String, areOne: Bool) throws {
        try rig.failed("a", first)
        try rig.failed("b", other)
        let groups = try #require(rig.scan("list_counts", ["limit": .int(9)]).value["errors"]).elements
        #expect(groups.map { $0["count"] } == (areOne ? [.int(2)] : [.int(1), .int(1)]))
        #expect(try rig.ids(["error_group": #require(groups[0]["group"])]) == (areOne ? ["b", "a"] : ["b"]))
    }

    @Test func anActionTakesOnlyTheJobsThatWereCounted() throws {
        try rig.failed("counted", "down")
        try rig.enqueue("ends later")
        let counted = try rig.scan("list_counts", ["error": .string("down")]).value
        #expect(counted["states"]?["failed"] == .int(1))
        rig.pass(second, endingTasks: false)
        rig.endTask(.failed("down"))
        try rig.failed("new", "down")
        let filter: [String: NeutralValue] = [
            "error": .string("down"), "until": counted["until"] ?? .null, "as_of": counted["as_of"] ?? .null,
            "many": .bool(true),
        ]
        #expect(try rig.call("jobs", "delete", "all", filter).value["changed"] == .int(1))
        #expect(try rig.ids(["state": .string("failed")]) == ["new", "ends later"])
    }

    @Test func aJobThatBecomesDueAfterTheCountIsNotCancelledAsWaiting() throws {
        try rig.enqueue("in backoff")
        rig.failAttempt(retries: 1, backoff: second)
        try rig.enqueue("counted")
        try rig.enqueue("due later", ["delay_us": .int(second)])
        var filter: [String: NeutralValue] = ["state": .string("waiting")]
        filter["as_of"] = try rig.scan("list_counts", filter).value["as_of"]
        rig.pass(2 * second, endingTasks: false)
        #expect(try rig.status("due later") == "waiting")
        filter["many"] = .bool(true)
        #expect(try rig.call("jobs", "cancel_many", "all", filter).value["changed"] == .int(1))
        #expect(rig.cancelled == [rig.tasks[1]])
    }

    @Test func ofTooManyFunctionsThoseWithFailuresAreListed() throws {
        for number in 0..<1_010 {
            try rig.enqueue("\(number)", of: "1@m\(number)", ["delay_us": .int(second)])
        }
        try rig.failed("a", "down")
        let functions = try rig.call("jobs", "list_functions", "").value.elements
        #expect(functions.count == 1_000 && functions.contains { $0["failed"] == .int(1) })
        let totals = try rig.call("jobs", "list_totals", "").value.elements[0]
        #expect([totals["functions"], totals["scheduled"]] == [.int(1_011), .int(1_010)])
    }
}
