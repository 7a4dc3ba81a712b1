import Glibc
import Isthmus
import IsthmusLifecycle
import Synchronization

/// The life of one client, whose callers share its handles.
final class Round: Sendable {
    private enum Ending: CaseIterable {
        case endOfBlock, errorInBlock, cancelledBlock, close, cancelsPending, drop, service
        /// The program exits while it has the client and the handles.
        case exit
    }

    private struct Abandoned: Error {}

    private let ending: Ending
    /// Few kinds in a round, so that steps often meet at one handle.
    private let kinds: [Kind]
    /// One for each caller, and the last for the steps after the end.
    private let seeds: [UInt64]
    private let restartsCluster: Bool
    private let handles = Mutex<[(kind: Kind, handle: Handle)]>([])
    private let numbers = Atomic(0)
    /// Whether any step may fail, because the client's tasks were cancelled, or its session has ended.
    private let isDisturbed = Atomic(false)

    init(beginningWith first: Kind, _ random: inout SeededRandom) {
        ending = random.pick(Ending.allCases)
        kinds = [first] + (0..<3).map { _ in random.pick(Kind.allCases) }
        seeds = (0...random.pick([1, 2, 3])).map { _ in random.next() }
        restartsCluster = random.next() % 4 == 0
    }

    func play() async throws {
        say("round \(ending), with \(seeds.count - 1) callers")
        let configuration = Client.Configuration.embedded(slots: 2) {
            $0.cluster.swiftExecutable = Client.thisExecutable
            $0.renewSession = restartsCluster
            // A step that is cut short leaves a delayed job, or a job whose pool has ended with its client.
            // The cluster would rightly wait for these, and then report them as lost.
            if !Set(kinds).isDisjoint(with: [.pythonCall, .swiftCall, .poolMethod]) {
                $0.cluster.state = ":memory:"
                $0.cluster.shutdownGrace = .zero
            }
        }
        switch ending {
        case .endOfBlock: try await withClient(configuration) { await call($0) }
        case .errorInBlock:
            do {
                try await withClient(configuration) { client in
                    await call(client)
                    throw Abandoned()
                }
            } catch is Abandoned {}
        case .cancelledBlock:
            try await Task {
                try await withClient(configuration) { client in
                    await call(client)
                    unsafe withUnsafeCurrentTask { unsafe $0?.cancel() }
                }
            }.value
        case .close, .cancelsPending:
            let client = try await Client(configuration: configuration)
            await call(client)
            // Other callers go on meanwhile.
            async let _: Void = steps(seeds[0] &+ 1, count: 6, client)
            if ending == .close { await client.close() } else { await client.shutdown(cancelsPending: true) }
        case .drop: await call(try await Client(configuration: configuration))
        case .service: try await serve(configuration)
        case .exit:
            await call(try await Client(configuration: configuration))
            say("ended")
            exit(0)
        }
        await steps(seeds[seeds.count - 1], count: 4, nil)
        _ = handles.withLock { exchange(&$0, with: []) }
    }

    private func serve(_ configuration: Client.Configuration) async throws {
        var configuration = configuration
        if configuration.address == nil { configuration.cluster.state = ":memory:" }
        let service = IsthmusService(configuration)
        let running = Task { try await service.run() }
        let shared = service.perSession { [kind = kinds[0]] in try await kind.make($0, 1_000_000) }
        try await shared.value.use(1_000_001)
        await call(try await service.client)
        shared.reset()
        running.cancel()
        try await running.value
    }

    private func call(_ client: Client) async {
        await step("use \(kinds[0])", 0, of: nil, cancelledAfter: nil) { [kind = kinds[0]] in
            let handle = try await kind.make(client, 2_000)
            self.handles.withLock { $0.append((kind, handle)) }
            try await handle.use(2_003)
        }
        await withDiscardingTaskGroup { group in
            for seed in seeds.dropLast() { group.addTask { await self.steps(seed, count: 12, client) } }
        }
        isDisturbed.store(true, ordering: .sequentiallyConsistent)
    }

    /// - Parameter client: nil once the program has none.
    private func steps(_ seed: UInt64, count: Int, _ client: Client?) async {
        var random = SeededRandom(seed)
        for _ in 0..<count {
            let number = numbers.add(1, ordering: .relaxed).newValue
            let choice = Int.random(in: 0..<100, using: &random)
            let place = Int.random(in: 0..<1_000, using: &random)
            // A quarter of the steps have their Swift task cancelled.
            let delay = random.next() % 4 == 0 ? random.pick([0, 100, 2_000, 30_000]) : nil
            let chosen = handles.withLock { $0.isEmpty ? nil : $0[place % $0.count] }
            if let chosen, choice >= 30 || client == nil {
                await act(on: chosen.handle, "\(chosen.kind)", number, choice, cancelledAfter: delay)
            } else if let client, choice < 2 {
                await disturb(client)
            } else if let client {
                let kind = kinds[place % kinds.count]
                await step("create \(kind)", number, of: nil, cancelledAfter: delay) {
                    let handle = try await kind.make(client, number)
                    self.handles.withLock { $0.append((kind, handle)) }
                }
            }
        }
    }

    private func act(
        on handle: Handle, _ kind: String, _ number: Int, _ choice: Int, cancelledAfter delay: Int?
    )
        async
    {
        if choice >= 90 {
            say("\(number) drop \(kind)")
            // The caller has the last reference, which thus ends outside the lock.
            return handles.withLock { $0.removeAll { $0.handle === handle } }
        }
        if choice >= 76 || delay != nil { handle.isDisturbed.store(true, ordering: .sequentiallyConsistent) }
        switch choice {
        case 83...: await step("close \(kind)", number, of: handle, cancelledAfter: delay, handle.close)
        case 76...: await step("cancel \(kind)", number, of: handle, cancelledAfter: delay, handle.cancel)
        default:
            await step("use \(kind)", number, of: handle, cancelledAfter: delay) {
                try await handle.use(number)
            }
        }
    }

    private func disturb(_ client: Client) async {
        isDisturbed.store(true, ordering: .sequentiallyConsistent)
        guard restartsCluster else {
            say("cancel all")
            return client.cancelAll()
        }
        say("kill the cluster")
        for child in children() { kill(child, SIGKILL) }
    }

    /// - Parameter delay: in microseconds; nil if the step is not cancelled.
    private func step(
        _ name: String, _ number: Int, of handle: Handle?, cancelledAfter delay: Int?,
        _ body: @escaping Handle.Action
    ) async {
        say("\(number) \(name)" + (delay.map { ", cancelled after \($0) µs" } ?? ""))
        let task = Task(operation: body)
        if let delay {
            // If this caller is cancelled itself, the step is cancelled sooner.
            try? await Task.sleep(for: .microseconds(delay))
            task.cancel()
        }
        do {
            try await task.value
            say("\(number) done: \(name)")
        } catch {
            let hasCause =
                delay != nil || isDisturbed.load(ordering: .sequentiallyConsistent)
                || handle?.isDisturbed.load(ordering: .sequentiallyConsistent) == true
            guard hasCause, error is IsthmusError || error is ServiceError || error is CancellationError
            else { fail("step \(number) has thrown \(type(of: error)): \(error)") }
            say("\(number) threw \(type(of: error))")
        }
    }
}
