import Isthmus
import Synchronization

/// What a program can do with a handle. Only these closures refer to it, so it is dropped with them.
final class Handle: Sendable {
    typealias Action = @Sendable () async throws -> Void

    /// It gets a number that no other step has, so that the answer to another call is noticed.
    let use: @Sendable (Int) async throws -> Void
    let cancel: Action
    let close: Action
    /// Whether its use may fail, because it was cancelled or closed.
    let isDisturbed = Atomic(false)

    init(
        use: @escaping @Sendable (Int) async throws -> Void, cancel: @escaping Action = {},
        close: @escaping Action = {}
    ) {
        self.use = use
        self.cancel = cancel
        self.close = close
    }
}

private let source = """
    import time
    def double(number, seconds=0):
        time.sleep(seconds)
        return 2 * number
    def large(number): return "x" * (2_000_000 + number)
    def count(start): yield from range(start, start + 3)
    class Shop:
        def double(self, number, seconds=0): return double(number, seconds)
        def doubles(self, numbers): return [2 * number for number in numbers]
        def count(self, start): yield from count(start)
    """

func python(_ name: String) -> TaskFunction { .python(source: source, name: name) }

/// How long a step waits for what another caller may have taken.
private let patience = Duration.milliseconds(20)

enum Kind: String, CaseIterable {
    case task, swiftTask, command, largeValue, graph, map, stream, actor, swiftActor, pool, servingPool
    case poolCall, poolStream, object, closure, interpreter, queue, message, topic, lock, event, cache, job
    case schedule, detached, attached, block, coroutine, pythonCall, swiftCall, poolMethod, swiftStream
    case swiftPool

    /// - Parameter number: no other step has it.
    func make(_ client: Client, _ number: Int) async throws -> Handle {
        switch self {
        case .task: Self.handle(try await client.submit(python("double"), number, 0.02), 2 * number, client)
        case .swiftTask: Self.handle(try await client.submit(.swift("double"), number), 2 * number, client)
        case .command: try await Self.command(client, number)
        case .largeValue: try await Self.largeValue(client, number)
        case .graph: try await Self.graph(client, number)
        case .map: try await Self.map(client, number)
        case .stream: Self.handle(try await client.stream(python("count"), number), from: number)
        case .actor: Self.handle(try await client.actor(python("Shop")))
        case .swiftActor: Self.handle(try await client.actor(Names.doubler()))
        case .pool: try await Self.pool(client, number)
        case .servingPool: try await Self.servingPool(client, number)
        case .poolCall:
            // Only the call refers to its pool.
            Self.handle(
                try await client.actorPool(python("Shop"), size: 1).call("double", number, 0.01), 2 * number,
                client)
        case .poolStream:
            Self.handle(
                try await client.actorPool(python("Shop"), size: 1).stream("count", number), from: number)
        case .object: try await Self.object(client.python, number, close: {})
        case .closure: try await Self.closure(client, number)
        case .interpreter: try await Self.interpreter(client, number)
        case .queue: Self.queue(client, number)
        case .message: try await Self.message(client, number)
        case .topic: try await Self.topic(client, number)
        case .lock: try await Self.lock(client, number)
        case .event: Self.event(client, number)
        case .cache: try await Self.cache(client, number)
        case .job: try await Self.job(client, number)
        case .schedule: try await Self.schedule(client, number)
        case .detached: try await Self.detached(client, number)
        case .attached: try await Self.attached(client, number)
        case .block: try await Self.block(client, number)
        case .coroutine: try await Self.coroutine(client)
        case .pythonCall: Self.verbs(of: pythonDouble, isSwift: false, client)
        case .swiftCall: Self.verbs(of: swiftDouble, isSwift: true, client)
        case .poolMethod: try await Self.poolMethod(client)
        case .swiftStream: Self.handle(try await client.stream(Names.count(number)), from: number)
        case .swiftPool: try await Self.swiftPool(client)
        }
    }
}

// MARK: Tasks

extension Kind {
    private static func handle(_ task: RemoteTask<Int>, _ value: Int, _ client: Client) -> Handle {
        // A handle must also work as the last thing that is left of its client.
        Handle { [weak client] number in
            guard number.isMultiple(of: 2), let client else { return expect(try await task.value, value) }
            expect(try await client.submit(python("double"), task).value, 2 * value)
        } cancel: {
            task.cancel()
        } close: {
            task.cancel(running: false)
        }
    }

    private static func command(_ client: Client, _ number: Int) async throws -> Handle {
        let task = try await client.submit(.command("echo", "-n", "\(number)"), as: CommandResult.self)
        return Handle { _ in
            expect(try await task.value.text, "\(number)")
        } cancel: {
            task.cancel()
        }
    }

    private static func largeValue(_ client: Client, _ number: Int) async throws -> Handle {
        let task = try await client.submit(python("large"), number, as: String.self)
        return Handle { _ in
            expect(try await task.value.utf8.count, 2_000_000 + number)
        } cancel: {
            task.cancel()
        }
    }

    private static func graph(_ client: Client, _ number: Int) async throws -> Handle {
        let first = try TaskNode(python("double"), try await client.put(number), 0.01, as: Int.self)
        return handle(try await client.compute(TaskNode(python("double"), first)), 4 * number, client)
    }

    private static func map(_ client: Client, _ number: Int) async throws -> Handle {
        Handle { start in
            var expected = 2 * start
            for try await value in client.map(python("double"), over: start..., as: Int.self) {
                expect(value, expected)
                expected += 2
                if expected > 2 * start + number % 16 { break }
            }
        }
    }

    private static func handle(_ stream: RemoteStream<Int>, from start: Int) -> Handle {
        let taken = Mutex(Set<Int>())
        return Handle { _ in
            var items = stream.makeAsyncIterator()
            guard let item = try await items.next() else { return }
            expect((start..<start + 3).contains(item), true)
            expect(taken.withLock { $0.insert(item).inserted }, true)
        } cancel: {
            stream.cancel()
        } close: {
            stream.task.cancel()
        }
    }

    private static func detached(_ client: Client, _ number: Int) async throws -> Handle {
        let detached = try await client.detached(name: "batch-\(number)")
        return Handle { number in
            expect(try await detached.submit(python("double"), number).value, 2 * number)
        } cancel: {
            detached.cancelAll()
        } close: {
            await detached.shutdown()
        }
    }

    private static func attached(_ client: Client, _ number: Int) async throws -> Handle {
        let detached = try await client.detached(name: "batch-\(number)")
        _ = try await detached.submit(python("double"), number, 0.02, as: Int.self)
        try await detached.flush()
        return handle(try await client.attach("batch-\(number)")[0], 2 * number, client)
    }
}

// MARK: Actors and pools

extension Kind {
    private static func handle(_ actor: RemoteActor) -> Handle {
        Handle { number in
            // The later calls are direct, and nobody awaits the last one.
            for _ in 0..<3 { expect(try await actor.call("double", number).value, 2 * number) }
            try await actor.call("double", number, as: Int.self)
        } cancel: {
            try await actor.kill()
        } close: {
            try await actor.close()
        }
    }

    private static func pool(_ client: Client, _ number: Int) async throws -> Handle {
        let pool = try await client.actorPool(python("Shop"), size: 1 + number % 2)
        return handle(pool) { number in
            let first = try await pool.call("double", number, as: Int.self)
            expect(try await pool.call("double", first).value, 4 * number)
        }
    }

    private static func servingPool(_ client: Client, _ number: Int) async throws -> Handle {
        let serving = ServingOptions(batching: ["doubles": 4])
        let pool = try await client.actorPool(python("Shop"), size: 1 + number % 2, serving: serving)
        return handle(pool) { number in
            var calls: [RemoteTask<Int>] = []
            for step in 0..<5 { calls.append(try await pool.call("doubles", number + step)) }
            for step in 0..<4 { expect(try await calls[step].value, 2 * (number + step)) }
        }
    }

    private static func handle(_ pool: ActorPool<Any>, call: @escaping @Sendable (Int) async throws -> Void)
        -> Handle
    {
        Handle { number in
            switch number % 8 {
            case 0: try await pool.resize(to: 1 + number / 8 % 2)
            case 1: try await pool.replace(with: python("Shop"))
            case 2:
                for try await value in pool.map("double", over: number..., as: Int.self) {
                    return expect(value, 2 * number)
                }
            default: try await call(number)
            }
        } cancel: {
            try await pool.kill()
        } close: {
            try await pool.close()
        }
    }
}

// MARK: Python's objects

extension Kind {
    private static func object(_ python: PythonInterpreter, _ number: Int, close: @escaping Handle.Action)
        async throws -> Handle
    {
        let list = try await python.makeObject([number, number])
        return Handle(
            use: { _ in
                expect(try await list.count(number).value(), 2)
                for try await element in list { return expect(try await element.value(), number) }
            }, close: close)
    }

    private static func interpreter(_ client: Client, _ number: Int) async throws -> Handle {
        let python = client.makeInterpreter()
        return try await object(python, number) { await python.close() }
    }

    private static func block(_ client: Client, _ number: Int) async throws -> Handle {
        let manager = try await client.python.import("contextlib").nullcontext(number)
        return Handle { _ in try await manager.with { expect(try await $0.value(), number) } }
    }

    private static func coroutine(_ client: Client) async throws -> Handle {
        let asyncio = try await client.python.import("asyncio")
        return Handle { number in expect(try await asyncio.sleep(0.005, number).value(), number) }
    }

    /// Python keeps the closure, which has the last handle of a task.
    private static func closure(_ client: Client, _ number: Int) async throws -> Handle {
        let offset = try await client.put(number)
        let add = PythonFunction { (number: Int) in try await number + offset.value }
        let partial = try await client.python.import("functools").partial(add)
        return Handle { other in expect(try await partial(other).value(), number + other) }
    }
}

// MARK: Services

extension Kind {
    /// Waits also in a cancelled step, because a failure that nobody has read would fail the program.
    private static func confirm<Value>(_ confirmation: ServiceConfirmation<Value>) async throws {
        _ = try await Task { try await confirmation.value }.value
    }

    private static func queue(_ client: Client, _ number: Int) -> Handle {
        let queue = client.queue("queue-\(number)", of: Int.self)
        return Handle { other in
            try await confirm(queue.put(contentsOf: [number, number]))
            for try await message in queue.consume(timeout: patience) {
                expect(message.value, number)
                if other.isMultiple(of: 2) { message.ack() }
                break
            }
        } cancel: {
            _ = try await queue.purge()
        } close: {
            try await queue.delete()
        }
    }

    private static func message(_ client: Client, _ number: Int) async throws -> Handle {
        let queue = client.queue("queue-\(number)", of: Int.self)
        try await confirm(queue.put(number))
        let message = try await queue.get(timeout: .seconds(10))
        return Handle { _ in
            expect(message.value, number)
        } cancel: {
            message.nack()
        } close: {
            try await message.ack().value
        }
    }

    private static func topic(_ client: Client, _ number: Int) async throws -> Handle {
        let topic = client.topic("topic-\(number)", of: Int.self)
        let subscription = try await topic.subscribe(timeout: patience)
        return Handle { _ in
            try await confirm(topic.publish(number))
            for try await value in subscription { return expect(value, number) }
        } close: {
            subscription.close()
        }
    }

    private static func lock(_ client: Client, _ number: Int) async throws -> Handle {
        let semaphore = client.semaphore("lock-\(number)", limit: 2)
        let held = try await semaphore.acquire()
        return Handle { _ in
            try await semaphore.withLock { expect($0.token == held.token, false) }
        } close: {
            try await held.release().value
        }
    }

    private static func event(_ client: Client, _ number: Int) -> Handle {
        let event = client.event("event-\(number)")
        let counter = client.counter("counter-\(number)")
        return Handle { _ in
            if try await event.wait(timeout: patience) { expect(try await counter.get() > 0, true) }
        } close: {
            try await counter.add()
            try await event.set()
        }
    }

    private static func cache(_ client: Client, _ number: Int) async throws -> Handle {
        let cache = try await client.cache("cache-\(number)", of: Int.self)
        return Handle { number in
            expect(try await cache.getOrCompute("\(number)") { 2 * number }, 2 * number)
        } cancel: {
            try await cache.clear()
        } close: {
            try await cache.destroy()
        }
    }

    private static func job(_ client: Client, _ number: Int) async throws -> Handle {
        let job = try await client.enqueue(python("double"), number, 0.01)
        return Handle { _ in
            expect(try await job.result(), 2 * number)
        } cancel: {
            try await job.cancel()
        }
    }

    private static func schedule(_ client: Client, _ number: Int) async throws -> Handle {
        let name = "schedule-\(number)"
        let schedule = try await client.schedule(name, .every(.seconds(3_600)), python("double"), number)
        return Handle { _ in
            expect(try await schedule.runNow().isEmpty, false)
        } cancel: {
            try await schedule.pause()
        } close: {
            try await schedule.remove()
        }
    }
}
