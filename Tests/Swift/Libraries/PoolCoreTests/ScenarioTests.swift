import PoolCore
import TaskModel
import TestSupport
import TestTraits
import Testing

/// python/tests/actors/test_pool_queue.py runs the same scenarios, and describes their commands.
@Suite(.clockless) struct ScenarioTests {
    @Test func thereAreScenarios() { #expect(Scenarios().names.count >= 10) }

    @Test(arguments: Scenarios().names) func scenario(_ name: String) throws {
        var script = PoolScript()
        try Scenarios().check(name) { try script.perform(Command($0)) }
    }
}

private struct Command {
    let verb: String
    /// The words without a value.
    let words: [String]
    private var values: [String: Int] = [:]

    init(_ line: String) {
        let all = line.split(separator: " ").map { $0.split(separator: "=").map(String.init) }
        verb = all[0][0]
        words = all.dropFirst().filter { $0.count == 1 }.map { $0[0] }
        for pair in all where pair.count == 2 { values[pair[0]] = Int(pair[1]) }
    }

    var numbers: [Int] { words.compactMap { Int($0) } }
    subscript(name: String) -> Int? { values[name] }
    func time(_ name: String) -> Interval { .microseconds(Int64(values[name] ?? 0)) }
}

private struct PoolScript {
    private var queue = CallQueue(CallQueue.Settings())
    private var now = Instant.origin + .seconds(1)
    private var isDirect = true
    private var members: [String] = []
    private var methods: [String: (number: Int, command: Command)] = [:]
    /// By the numbers of their calls.
    private var flights: [Int: Flight] = [:]
    private var left: Set<Int> = []
    private var actions: [String] = []

    mutating func perform(_ command: Command) throws -> [String] {
        actions = []
        switch command.verb {
        case "pool": start(command)
        case "method": methods[command.words[0]] = (methods.count, command)
        case "member":
            let states: [String: CallQueue.MemberState] = [
                "ready": .ready, "unready": .unready, "ended": .ended, "outside": .outside,
            ]
            queue.setState(try #require(states[command.words[1]]), of: try member(command))
        case "call", "burst": try call(command)
        case "leave":
            left.formUnion(command.numbers)
            for number in command.numbers { queue.remove(number) }
        case "wait": now = now + .microseconds(Int64(command.numbers[0]))
        case "done": queue.ended(try takeFlight(command), ran: command.time("ran"), now: now)
        case "fail": try fail(command)
        case "look":
            queue.look(now: now) { flight in !flight.calls.contains { command.numbers.contains($0.id) } }
        case "answer":
            queue.setState(.ready, of: try member(command))
            queue.answered(by: try member(command), after: command.time("after"), now: now)
        case "force":
            note(queue.force(queue.front(.max).filter { command.numbers.contains($0.id) }, now: now))
        default: throw ScenarioError("unknown command \(command.verb)")
        }
        step()
        if queue.due < .distantFuture {
            actions.append("due in \(((queue.due - now).nanoseconds + 500) / 1_000)")
        }
        return actions
    }

    private mutating func start(_ command: Command) {
        var settings = CallQueue.Settings()
        settings.places = command["places"] ?? 1
        settings.reorders = command["serving"] == 1
        settings.maximumWaiting = command["max_waiting"] ?? .max
        settings.batchWait = command.time("batch_wait")
        settings.splitsFailedBatches = command["splits"] != 0
        settings.actorsRestart = command["restarts"] == 1
        settings.backlogMin = command["backlog"] ?? settings.backlogMin
        self = PoolScript()
        queue = CallQueue(settings)
        isDirect = command["direct"] != 0
        members = command.words
        for number in members.indices {
            queue.addMember(number, turn: number)
            queue.setState(.ready, of: number)
        }
    }

    private func member(_ command: Command) throws -> Int {
        try #require(members.firstIndex(of: command.words[0]))
    }

    private mutating func call(_ command: Command) throws {
        let (place, method) = try #require(methods[command.words[0]])
        for number in command.numbers {
            var call = QueuedCall(number, method: command.words[0], arrived: now)
            call.batchSize = method["batch"] ?? 0
            call.priority = method["priority"] ?? 0
            call.isStream = method["stream"] == 1
            call.isRepeatable = method["repeats"] == 1
            call.group =
                command["alone"] == 1 ? queue.closedGroup() : place + methods.count * (command["group"] ?? 0)
            call.rows = command["rows"] ?? 1
            call.bytes = (command["mebibytes"] ?? 0) << 20
            call.isBulk = command["map"] == 1
            queue.add(call, now: now)
            guard command.verb == "call" else { continue }
            step()
            guard flights[number] == nil, !call.isBulk, queue.isOverLimit else { continue }
            queue.remove(number)
            actions.append("refuse \(number)")
        }
    }

    private mutating func takeFlight(_ command: Command) throws -> Flight {
        let flight = try #require(flights[command.numbers[0]])
        for call in flight.calls { flights[call.id] = nil }
        return flight
    }

    private mutating func fail(_ command: Command) throws {
        let (flight, setback) = (try takeFlight(command), try #require(Setback(rawValue: command.words[1])))
        queue.drop(flight)
        if setback == .unserved { queue.setState(.ended, of: flight.member) }
        guard queue.repeats(flight, after: setback) else { return actions.append("fail \(shown(flight))") }
        note(queue.again(flight, after: setback, now: now) { [left] in !left.contains($0) })
    }

    private mutating func step() {
        for flight in queue.recall(now: now) { actions.append("recall \(shown(flight))") }
        note(queue.dispatch(now: now, isDirect: isDirect))
        guard let member = queue.memberToProbe() else { return }
        queue.setState(.unready, of: member)
        actions.append("probe \(members[member])")
    }

    private mutating func note(_ made: [Flight]) {
        for flight in made {
            for call in flight.calls { flights[call.id] = flight }
            actions.append("\(members[flight.member]) gets \(shown(flight))\(flight.isAhead ? " ahead" : "")")
        }
    }

    private func shown(_ flight: Flight) -> String { flight.calls.map { "\($0.id)" }.joined(separator: " ") }
}
