import Foundation
import Isthmus

/// Adds a line to a file, and returns how many such lines it has then.
private let note = SwiftFunction<(String, String) -> Int>("noteStep")
/// The same, but it throws while the file `FILE.LINE.fails` exists.
private let noteOrFail = SwiftFunction<(String, String) -> Int>("noteStepOrFail")

/// Waits until the event with this name is set, which `openGate` does.
private let gate = SwiftFunction<(String) -> Bool>("stepGate")
private let openGate = SwiftFunction<(String) -> Bool>("openStepGate")
private let day = Duration.seconds(86_400)

@discardableResult private func append(_ line: String, to path: String) throws -> Int {
    let descriptor = unsafe open(path, O_WRONLY | O_APPEND | O_CREAT, 0o600)
    try FileHandle(fileDescriptor: descriptor, closeOnDealloc: true).write(contentsOf: Data("\(line)\n".utf8))
    return try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n").count { $0 == line }
}

private func noteInPython(_ path: String, _ line: String) -> TaskCall<Int> {
    let source = """
        def note(path, line):
            with open(path, "a") as file:
                file.write(line + "\\n")
            return open(path).read().split("\\n").count(line)
        """
    return TaskCall(.python(source: source, name: "note"), path, line)
}

private struct Basket: Codable {
    var tags: Set<String>
    var counts: [String: Set<Int>]
    var places: [[Int]: String]
}

/// Jobs with steps. Each takes the path of a file in which it and its steps note their runs.
func registerSteps(in registry: inout TaskRegistry) {
    registry.register(note) { path, line in try append(line, to: path) }
    registry.register(noteOrFail) { path, line in
        let count = try append(line, to: path)
        if FileManager.default.fileExists(atPath: "\(path).\(line).fails") {
            throw Oops(description: "no \(line)")
        }
        return count
    }
    registry.register(gate) { name in try await TaskContext.current!.client.event(name).wait() }
    registry.register(openGate) { name in
        try await TaskContext.current!.client.event(name).set()
        return true
    }
    registry.register("takeAndCrashOnce") { (path: String) async throws -> Int in
        let queue = try await TaskContext.current!.client.queue(path, of: Int.self)
        for try await message in queue.consume() {
            try await message.ack().value
            if try append("taken", to: path) == 1 { kill(getpid(), SIGKILL) }
            return message.value
        }
        return 0
    }
    registry.register("ownStepID") { () async throws -> String in try await Steps.id() }
    // Its steps alternate between the languages, and are noted as `PREFIX-0` and so on.
    registry.register("alternatingSteps") {
        (path: String, prefix: String, count: Int) async throws -> [Int] in
        var values: [Int] = []
        for number in 0..<count {
            let line = "\(prefix)-\(number)"
            let call = number.isMultiple(of: 2) ? note(path, line) : noteInPython(path, line)
            values.append(try await Steps.run("step \(number)", call))
        }
        return values
    }
    registerTypedSteps(in: &registry)
    registry.register("stepJob") { (story: String, path: String) async throws -> String in
        let run = try append("job", to: path)
        if let value = try await waitingJob(story, path) { return value }
        if let value = try await racingJob(story, path) { return value }
        if story.hasPrefix("cancelled") { return try await cancelledJob(story, path, run) }
        return try await failingJob(story, path, run)
    }
}

private func waitingJob(_ story: String, _ path: String) async throws -> String? {
    switch story {
    case "order":
        let charge = try await Steps.start("charge", noteInPython(path, "charge"))
        let route = try await Steps.start("route", note(path, "route"))
        let values = try await [charge.value, route.value]
        do { try await Steps.sleep("cool off", for: day) } catch { try append("caught", to: path) }
        return try await "\(values + [Steps.run("ship", note(path, "ship"))])"
    case "slow": return try await "\(Steps.run("gate", gate(path)))"
    case "group":
        defer { _ = try? append("deferred", to: path) }
        return try await withThrowingTaskGroup(of: Int.self) { group in
            group.addTask {
                try await Steps.sleep("pause", for: day)
                return 10
            }
            group.addTask { try await Steps.run("beside", gate(path)) ? 1 : 0 }
            return "\(try await group.reduce(0, +))"
        }
    case "locked":
        return try await TaskContext.current!.client.lock(path).withLock { _ in
            try await Steps.sleep("pause", for: day)
            return "held"
        }
    case "kept":
        try await Steps.sleep("pause", for: day, keepProcess: true)
        return "held"
    case "holding":
        let queue = try await TaskContext.current!.client.queue(path, of: String.self)
        try await queue.put("held")
        let message = try await queue.get()
        try await Steps.sleep("pause", for: day)
        message.ack()
        return message.value
    case "message":
        return try await "\(Steps.run("take", TaskCall(.swift("takeAndCrashOnce"), path, as: Int.self)))"
    case "unordered":
        let numbers = Array(0..<40)
        let basket = Basket(
            tags: Set(numbers.map(String.init)),
            counts: Dictionary(uniqueKeysWithValues: numbers.map { ("\($0)", Set(0...$0)) }),
            places: Dictionary(uniqueKeysWithValues: numbers.map { ([$0, 1], "\($0)") }))
        let size = try await Steps.run("size", TaskCall(.python("builtins:len"), basket, as: Int.self))
        try await Steps.sleep("pause", for: day)
        return "\(size)"
    case "large":
        let bytes = [UInt8](repeating: 7, count: (8 << 20) + 1)
        let back = try await Steps.run("copy", TaskCall(.python("builtins:bytes"), bytes, as: [UInt8].self))
        return "\(back == bytes)"
    case "module": return try await Steps.run("ask", TaskCall(.python("step_module:answer")))
    default: return nil
    }
}

/// The name of the closure that ends first. The others are cancelled.
private func first(of racers: [String: @Sendable () async throws -> Void]) async throws -> String {
    try await withThrowingTaskGroup(of: String.self) { group in
        for (name, racer) in racers.sorted(by: { $0.key < $1.key }) {
            group.addTask {
                try await racer()
                return name
            }
        }
        defer { group.cancelAll() }
        return try await group.next() ?? ""
    }
}

private actor Arrivals {
    private(set) var numbers: [Int] = []

    func add(_ number: Int, after path: String) async throws {
        // The first waits for the third, so they do not end in the order of their start.
        let call = number == 1 ? gate(path + "3") : openGate(path + "\(number)")
        try await Steps.run("racer \(number)", call)
        numbers.append(number)
    }
}

/// Each notes how its race has ended, and runs again when all racers have their outcomes.
private func racingJob(_ story: String, _ path: String) async throws -> String? {
    let blocked: @Sendable () async throws -> Void = { try await Steps.run("blocked", gate(path)) }
    let result: String
    switch story {
    case "two steps":
        result = try await first(of: [
            "blocked": blocked, "quick": { try await Steps.run("quick", note(path, "quick")) },
        ])
    case "a timer":
        result = try await first(of: [
            "blocked": blocked, "timer": { try await Task.sleep(for: .milliseconds(300)) },
        ])
    case "a sleep":
        return try await first(of: [
            "sleep": { try await Steps.sleep("limit", for: day) },
            "quick": { try await Steps.run("quick", note(path, "quick")) },
        ])
    case "a group":
        let arrivals = Arrivals()
        result = try await withThrowingTaskGroup(of: Int.self) { group in
            for number in 1...12 {
                group.addTask {
                    try await arrivals.add(number, after: path)
                    return number
                }
            }
            return "\(try await group.reduce(into: [Int]()) { $0.append($1) })"
        }
    case "async let":
        let arrivals = Arrivals()
        async let one: Void = arrivals.add(1, after: path)
        async let two: Void = arrivals.add(2, after: path)
        async let three: Void = arrivals.add(3, after: path)
        _ = try await (one, two, three)
        result = await "\(arrivals.numbers)"
    default: return nil
    }
    try append("result \(result)", to: path)
    try await Steps.run("book \(result)", openGate(path))
    try await Steps.sleep("pause", for: day)
    return result
}

private func cancelledJob(_ story: String, _ path: String, _ run: Int) async throws -> String {
    try await Steps.run("reserve", note(path, "reserve"))
    do {
        try append("ready", to: path)
        switch story {
        case "cancelled in a step": try await Steps.run("blocked", gate(path))
        case "cancelled in a sleep": try await Steps.sleep("pause", for: day)
        case "cancelled in its own wait": try await Task.sleep(for: day)
        case "cancelled in a loop that checks":
            while true {
                try Steps.checkCancellation()
                usleep(1_000)
            }
        case "cancelled in a loop that checks its task":
            while true {
                try Task.checkCancellation()
                usleep(1_000)
            }
        case "cancelled in a long call": sleep(run == 1 ? 600 : 3)
        default: while !Task.isCancelled { usleep(1_000) }
        }
        return try await "\(Steps.run("ship", note(path, "ship")))"
    } catch {
        try await Steps.run("release", note(path, "release"))
        try await Steps.run("apologize", noteInPython(path, "sorry"))
        throw error
    }
}

private func failingJob(_ story: String, _ path: String, _ run: Int) async throws -> String {
    switch story {
    case "retry":
        let id = try await Steps.run("id", TaskCall(.swift("ownStepID"), as: String.self))
        try await Steps.run("first", note(path, "first"))
        try await Steps.run("second", noteOrFail(path, "second"), retries: .init(1, backoff: .zero))
        return try await id == Steps.id(of: "id") ? id : "another id"
    case "fallback":
        let card = try? await Steps.run("card", noteOrFail(path, "card"))
        try await Steps.run("mail", noteOrFail(path, "mail"))
        return card == nil ? "invoice" : "card"
    case "saga":
        try await Steps.run("book", note(path, "book"))
        do {
            return try await "\(Steps.run("pay", noteOrFail(path, "pay")))"
        } catch {
            try await Steps.run("undo", note(path, "undo"))
            throw error
        }
    case "branch":
        let way = run == 1 ? "ship" : "refund"
        try await Steps.run(way, note(path, way))
        try await Steps.sleep("pause", for: day)
        return way
    case "unread":
        _ = try await Steps.start("forgotten", TaskCall(.python("math:sqrt"), -1, as: Double.self))
        return "returned"
    case "twice":
        try await Steps.run("same", note(path, "same"))
        return "\((try? await Steps.run("same", note(path, "same"))) ?? -1)"
    case "changed":
        let value = try? await Steps.run("varying", note(path, "run \(run)"))
        try await Steps.sleep("pause", for: day)
        return "\(value ?? -1)"
    default: throw Oops(description: "there is no story \(story)")
    }
}
