import Foundation
import Isthmus

private actor Counter {
    var total: Int
    var notes: [Int] = []
    var gate: [CheckedContinuation<Void, Never>] = []

    init(_ start: Int) throws {
        if start < 0 { throw Oops(description: "a counter starts at 0 or above") }
        total = start
    }

    func add(_ amount: Int) -> Int {
        total += amount
        return total
    }

    /// Yields the new total, and then nothing for an hour.
    nonisolated func addAndStall(_ amount: Int) -> AsyncThrowingStream<Int, any Error> {
        AsyncThrowingStream(unfolding: { @Sendable in
            if await self.total > 0 { try await Task.sleep(for: .seconds(3_600)) }
            return await self.add(amount)
        })
    }

    /// Returns when so many calls are in here at once.
    func meet(_ count: Int) async {
        if gate.count + 1 < count { return await withCheckedContinuation { gate.append($0) } }
        for waiting in gate { waiting.resume() }
        gate = []
    }
}

private func registerMethods(_ actor: inout ActorRegistration<Counter>) {
    actor.method("add") { (counter: isolated Counter, amount: Int) in counter.add(amount) }
    actor.method("addEach") { (counter: isolated Counter, amounts: [Int]) in amounts.map { counter.add($0) } }
    actor.method("get") { (counter: isolated Counter) in counter.total }
    actor.method("note") { (counter: isolated Counter, number: Int) in counter.notes.append(number) }
    actor.method("notes") { (counter: isolated Counter) in counter.notes }
    actor.method("meet") { (counter: isolated Counter, count: Int) in await counter.meet(count) }
    actor.method("pid") { (_: isolated Counter) in getpid() }
    actor.method("zeros") { (_: isolated Counter, count: Int) in Data(count: count) }
    actor.method("fail") { (_: isolated Counter, text: String) throws -> Int in throw Oops(description: text)
    }
    actor.method("sleep") { (_: isolated Counter, seconds: Double, marker: String) in
        _ = FileManager.default.createFile(atPath: marker, contents: nil)
        try await Task.sleep(for: .seconds(seconds))
    }
    // Ends the process, unless it has done so for this file before.
    actor.method("crash") { (counter: isolated Counter, marker: String) -> Int in
        if FileManager.default.fileExists(atPath: marker) { return counter.total }
        _ = FileManager.default.createFile(atPath: marker, contents: nil)
        exit(3)
    }
}

/// Actors, and functions that run side by side.
func registerActors(in registry: inout TaskRegistry) {
    registry.registerActor("Counter", { (start: Int) in try Counter(start) }, methods: registerMethods)
    registry.registerActor("SavedCounter") {
        try Counter(0)
    } methods: { actor in
        registerMethods(&actor)
        actor.stream("addAndStall") { (counter: isolated Counter, amount: Int) in
            counter.addAndStall(amount)
        }
        actor.checkpoint {
            $0.total
        } restore: {
            $0.total = $1
        }
    }
    registry.registerActor("RarelySavedCounter") {
        try Counter(0)
    } methods: { actor in
        registerMethods(&actor)
        actor.checkpoint(every: 1_000) {
            $0.total
        } restore: {
            $0.total = $1
        }
    }
    registry.register("addTo") { (counter: RemoteActor, amount: Int) async throws -> Int in
        try await counter.call("add", amount).value
    }
    let meeting = try? Counter(0)
    registry.register("meet") { (count: Int) async -> [String] in
        await meeting?.meet(count)
        return ["\(getpid())", TaskContext.current?.task ?? ""]
    }
}
