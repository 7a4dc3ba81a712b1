import Foundation
import Isthmus

/// Holds a lock, a message and a subscription from one call to another.
private actor Keeper {
    var finish: (@Sendable () async throws -> [Int])?

    func begin(_ name: String, _ client: Client) async throws {
        let held = try await client.lock(name).acquire()
        let message = try await client.queue(name, of: Int.self).get()
        let news = try await client.topic(name, of: Int.self).subscribe()
        finish = {
            try await message.ack().value
            try await held.release().value
            for try await value in news { return [message.value, value] }
            return []
        }
    }
}

private func client() async throws -> Client {
    guard let context = TaskContext.current else { throw Oops(description: "not in a task") }
    return try await context.client
}

/// Functions that run as cached tasks or as jobs.
private func registerBackgroundFunctions(in registry: inout TaskRegistry) {
    // Sets the event that is named like the rate, and waits for the one that is named like the file.
    registry.register("writeAndWait") { (path: String, rate: String) async throws -> Bool in
        try Data(rate.utf8).write(to: URL(filePath: path))
        try await client().event(rate).set()
        return try await client().event(path).wait()
    }
    // Returns the contents of a file, which it has read before it waits for the event of that name.
    registry.register("readAndWait") { (reversedPath: String) async throws -> String in
        let text = try String(contentsOfFile: String(reversedPath.reversed()), encoding: .utf8)
        try await client().event("has read \(text)").set()
        _ = try await client().event(text).wait()
        return text
    }
    registry.register("computeInCache") { (cache: ClusterCache<Int>) async throws -> Int in
        try await cache.getOrCompute("answer") { 42 }
    }
    registry.register("askActor") { (name: String) async throws -> String in
        let actor = try await client().findActor(name)
        if let actor { return try await actor.call("upper", as: String.self).value }
        let own = try await client().actor(.python("builtins:str"), "tea")
        return try await own.call("upper", as: String.self).value
    }
    registry.register("reportHalf") { () async throws -> Bool in
        try await TaskContext.current?.reportProgress(1, of: 2, message: "half") ?? false
    }
    // Its first runs snooze, and the next ones fail. The counter of this name counts them.
    registry.register("snoozeThenFail") { (name: String, snoozes: Int, failures: Int) async throws -> Int in
        let run = try await client().counter(name).add()
        if run <= snoozes { throw Snooze(for: .seconds(3_600)) }
        if run <= snoozes + failures { throw Oops(description: "run \(run)") }
        return TaskContext.current?.attempt ?? 0
    }
    registry.register("hangOnce") { () async throws -> Int in
        let attempt = TaskContext.current?.attempt ?? 0
        if attempt == 1 { try await Task.sleep(for: .seconds(600)) }
        return attempt
    }
}

/// Functions that use queues, locks and counters from inside their tasks.
func registerServiceFunctions(in registry: inout TaskRegistry) {
    registerBackgroundFunctions(in: &registry)
    registry.register("putInGap") { (folder: String) async throws -> String in
        _ = FileManager.default.createFile(atPath: folder + "/swift.runs", contents: nil)
        while !FileManager.default.fileExists(atPath: folder + "/gap") {
            try await Task.sleep(for: .milliseconds(10))
        }
        _ = FileManager.default.createFile(atPath: folder + "/swift.asks", contents: nil)
        _ = try await client().queue("swift").put(1).value
        return "swift"
    }
    // Neither its put nor its acknowledgement is awaited.
    registry.register("relay") { (from: String, to: String) async throws -> Int in
        let message = try await client().queue(from, of: Int.self).get()
        try await client().queue(to).put(message.value + 1)
        message.ack()
        return message.value
    }
    registry.register("submitRelays") { (count: Int) async throws -> Int in
        for _ in 0..<count { _ = try await client().submit(.swift("relay"), "go", "done", as: Int.self) }
        return count
    }
    registry.register("put") { (queue: String, value: Int) async throws -> Int in
        try await client().queue(queue).put(value, whenFull: .fail)
        return value
    }
    registry.register("keepLock") { (name: String) async throws -> Int in
        try await client().lock(name).acquire().token
    }
    registry.register("takeTurn") { (name: String) async throws -> Int in
        try await client().semaphore(name, limit: 1).withLock { _ in
            try await Task.sleep(for: .milliseconds(5))
        }
        return Int(getpid())
    }
    registry.registerActor("Keeper") {
        Keeper()
    } methods: { actor in
        actor.method("begin") { (keeper: isolated Keeper, name: String) in
            try await keeper.begin(name, client())
        }
        actor.method("commit") { (keeper: isolated Keeper) in try await keeper.finish?() ?? [] }
    }
    registry.register("runScript") { (script: String) async throws -> Int in
        _ = try Process.run(URL(filePath: "/bin/sh"), arguments: ["-c", script])
        try await Task.sleep(for: .seconds(600))
        return 0
    }
    registry.register("doubleInCache") { (cache: ClusterCache<[Double]>, key: String) async throws -> Int in
        try await cache.put(key, cache.get(key)?.map { 2 * $0 } ?? [])
        return try await cache.increment("doublings")
    }
    registry.register("count") { (name: String) async throws -> Int in
        try await client().counter(name).add()
    }
}
