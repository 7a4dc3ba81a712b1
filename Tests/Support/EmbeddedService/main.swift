// A server whose requests are the lines of standard input. It prints a line for each.

import Dispatch
import FoundationEssentials
import Glibc
import IsthmusEmbedded
import Logging
import ServiceLifecycle
import UnixSignals

func say(_ line: String) { _ = unsafe write(1, line + "\n", line.utf8.count + 1) }

var registry = TaskRegistry()
registry.register("evaluate") { (code: String) async throws -> String in
    try await TaskContext.current!.client.submit(.python("builtins:eval"), "str(\(code))").value
}
await registry.serveIfExecutor()

let settings = ProcessInfo.processInfo.environment
let configuration: Client.Configuration =
    if let address = settings["ADDRESS"] {
        .connect(address)
    } else if let grace = settings["GRACE"].flatMap(Int.init) {
        .embedded(slots: 2, swiftExecutable: Client.thisExecutable, state: settings["STATE"]) {
            $0.cluster.shutdownGrace = .seconds(grace)
        }
    } else {
        .embedded(
            project: settings["PROJECT"], slots: 2, swiftExecutable: Client.thisExecutable,
            backends: settings["BACKEND"].map { [$0] } ?? [], state: settings["STATE"])
    }
let logger = Logger(label: "server")
let python =
    if settings["DASHBOARD"] != nil {
        IsthmusService(.init { try await Client.makeEmbedded(dashboard: true, logger: $0) }, logger: logger)
    } else {
        IsthmusService(configuration, logger: logger)
    }
let counter = python.perSession { client in
    let start: Int = try await client.submit(.python("builtins:eval"), settings["START"] ?? "0").value
    let actor = try await client.actor(.python("itertools:count"), start)
    if settings["ORDER"] == "warm" { say("made") }
    return actor
}
let consumer = python.background { client in
    for try await message in client.queue("notes", of: String.self) {
        say("noted \(message.value)")
        message.ack()
    }
}

let evaluator = python.consumer(of: "code", as: String.self) { code in
    try await withGracefulShutdownHandler {
        say("handled " + (try await python.client.submit(.python("builtins:eval"), "str(\(code))").value))
    } onGracefulShutdown: {
        logger.info("a graceful shutdown waits for a message")
    }
}

@MainActor func answer(_ verb: Substring, _ text: String) async throws -> String {
    let client = try await python.client
    switch verb {
    case "python": return try await client.submit(.python("builtins:eval"), "str(\(text))").value
    case "swift": return try await client.submit(.swift("evaluate"), text).value
    case "command":
        return try await client.submit(.command("echo", "-n", text), as: CommandResult.self).value.text
    case "count": return try await "\(counter.value.call("__next__", as: Int.self).value)"
    case "note":
        _ = try await client.queue("notes", of: String.self).put(text).value
        return "put"
    case "later":
        _ = try await client.queue("code", of: String.self).put(text).value
        return "put"
    case "python-job": return try await client.enqueue(.python("builtins:eval"), "str(\(text))").id
    case "swift-job": return try await client.enqueue(.swift("evaluate"), text).id
    case "schedule": return try await client.schedule(text, .cron("0 3 * * *"), .python("time:time")).name
    case "batch", "blind-batch":
        let batch = try await client.detached(name: text, discardResults: verb != "batch")
        return try await batch.submit(.python("builtins:str"), text).value
    case "result": return try await client.job(text).result()
    case "exit": exit(0)
    case "reset":
        counter.reset()
        return "reset"
    case "stream":
        let items = try await client.stream(
            .python(source: "def f(t): yield from t", name: "f"), text, as: String.self)
        var all: [String] = []
        for try await item in items { all.append(item) }
        return all.joined(separator: ",")
    default:
        let options = TaskOptions(placement: .init(backend: String(verb), fallback: false))
        let task = try await client.submit(.python("builtins:len"), text, as: Int.self, options: options)
        return try await "\(task.value) on \(task.outcome.backend)"
    }
}

DispatchQueue.global().async { @Sendable in
    while let line = readLine() {
        let words = line.split(separator: " ", maxSplits: 1)
        Task {
            do { say("ok " + (try await answer(words[0], String(words.last!)))) } catch {
                say("error " + "\(error)".split(separator: "\n").joined(separator: " "))
            }
        }
    }
}
let services: [any Service] =
    switch settings["ORDER"] {
    case "wrong": [consumer, python]
    case "warm": [python, counter]
    case "missing": [consumer]
    default: [python, consumer, evaluator]
    }
do {
    try await ServiceGroup(
        services: services, gracefulShutdownSignals: [.sigterm], cancellationSignals: [.sigint],
        logger: logger
    ).run()
} catch is CancellationError {
    exit(2)
} catch {
    say("failed " + "\(error)".split(separator: "\n").joined(separator: " "))
    exit(1)
}
