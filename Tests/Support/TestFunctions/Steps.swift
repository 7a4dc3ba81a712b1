import Foundation
import Isthmus

/// Adds a line to a file, and returns how many such lines it has then.
private let note = SwiftFunction<(String, String) -> Int>("noteStep")
/// The same, but it throws while the file `FILE.LINE.fails` exists.
private let noteOrFail = SwiftFunction<(String, String) -> Int>("noteStepOrFail")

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
    registry.register("stepGate") { (name: String) async throws -> Bool in
        try await TaskContext.current!.client.event(name).wait()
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
    registry.register("stepJob") { (story: String, path: String) async throws -> String in
        let run = try append("job", to: path)
        if let value = try await waitingJob(story, path) { return value }
        if let value = try await holdingJob(story, path) { return value }
        return try await failingJob(story, path, run)
    }
}

private func waitingJob(_ story: String, _ path: String) async throws -> String? {
    let day = Duration.seconds(86_400)
    switch story {
    case "order":
        let charge = try await Steps.start("charge", noteInPython(path, "charge"))
        let route = try await Steps.start("route", note(path, "route"))
        let values = try await [charge.value, route.value]
        do { try await Steps.sleep("cool off", for: day) } catch { try append("caught", to: path) }
        return try await "\(values + [Steps.run("ship", note(path, "ship"))])"
    case "slow":
        let gate = TaskCall(.swift("stepGate"), path, as: Bool.self)
        return "\((try? await Steps.run("gate", gate)) ?? false)"
    case "group":
        return try await withThrowingTaskGroup(of: Int.self) { group in
            group.addTask {
                try await Steps.sleep("pause", for: day)
                return 10
            }
            group.addTask { try await Steps.run("beside", note(path, "beside")) }
            return "\(try await group.reduce(0, +))"
        }
    case "locked":
        return try await TaskContext.current!.client.lock(path).withLock { _ in
            try await Steps.sleep("pause", for: day)
            return "held"
        }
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

/// Each holds something during a sleep that the end of its process would release.
private func holdingJob(_ story: String, _ path: String) async throws -> String? {
    let day = Duration.seconds(86_400)
    switch story {
    case "file lock":
        let descriptor = unsafe open(path, O_RDONLY | O_CLOEXEC)
        defer { close(descriptor) }
        flock(descriptor, LOCK_EX)
        try await Steps.sleep("pause", for: day)
    case "socket":
        let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(descriptor) }
        try await Steps.sleep("pause", for: day)
    case "child":
        let child = try Process.run(URL(filePath: "/bin/sleep"), arguments: ["86400"])
        defer {
            kill(child.processIdentifier, SIGKILL)
            child.waitUntilExit()
        }
        try await Steps.sleep("pause", for: day)
    default: return nil
    }
    return "held"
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
    case "unread":
        _ = try await Steps.start("forgotten", TaskCall(.python("math:sqrt"), -1, as: Double.self))
        return "returned"
    case "twice":
        try await Steps.run("same", note(path, "same"))
        return "\((try? await Steps.run("same", note(path, "same"))) ?? -1)"
    case "changed":
        let value = try? await Steps.run("varying", note(path, "run \(run)"))
        try await Steps.sleep("pause", for: .seconds(86_400))
        return "\(value ?? -1)"
    default: throw Oops(description: "there is no story \(story)")
    }
}
