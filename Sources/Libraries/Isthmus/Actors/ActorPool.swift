import Synchronization
import TaskModel
import Wire

extension Client {
    /// Creates equal actors, which share the calls that are made on the pool.
    ///
    /// - Parameters:
    ///   - constructor: as for `actor`.
    ///   - arguments: as for `actor`; each actor gets the same.
    ///   - keywords: as for `actor`.
    ///   - size: the number of actors.
    ///   - options: those of each actor. A name gets a suffix: `model-0`, `model-1`, and so on.
    /// - Throws: what `actor` throws. None of the actors is left then.
    nonisolated(nonsending) public func actorPool<each Argument: Encodable>(
        _ constructor: TaskFunction, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], size: Int, options: ActorOptions = ActorOptions()
    ) async throws -> ActorPool {
        guard (1...Limits.poolSizeMax).contains(size) else {
            throw IsthmusError.invalidOptions("size is between 1 and \(Limits.poolSizeMax), not \(size)")
        }
        var encoder = CallEncoder(constructor)
        for argument in repeat each arguments { try encoder.append(argument) }
        let call = try encoder.finish(keywords: keywords)
        var actors: [RemoteActor] = []
        do {
            for number in 0..<size {
                var own = options
                own.name = options.name.map { "\($0)-\(number)" }
                actors.append(try await createActor(constructor, call, own))
            }
        } catch {
            // In a Swift task of its own, because this one may be cancelled.
            await Task { [actors] in for actor in actors { _ = try? await actor.kill() } }.value
            throw error
        }
        return ActorPool(actors, client: self, concurrency: options.concurrency)
    }
}

/// Equal actors. Each call goes to the one that has the fewest unfinished calls of this pool.
public struct ActorPool: Sendable {
    /// Its members, which can also be called one by one.
    public let actors: [RemoteActor]
    private let client: Client
    private let concurrency: Int
    private let load: PoolLoad

    fileprivate init(_ actors: [RemoteActor], client: Client, concurrency: Int) {
        (self.actors, self.client, self.concurrency) = (actors, client, concurrency)
        load = PoolLoad(actors)
    }

    /// The member that should get the next call, for a generated type around it:
    /// `Shop.Model(pool.leastBusy).predict(row)`. Ask anew for each call. These count as calls of the pool.
    public var leastBusy: RemoteActor { load.choose(among: actors) }

    /// Calls a method of one of the actors; see `RemoteActor.call`.
    @discardableResult
    nonisolated(nonsending) public func call<each Argument: Encodable, Value: Decodable & Sendable>(
        _ method: String, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], as type: Value.Type = Value.self,
        options: TaskOptions = TaskOptions()
    ) async throws -> RemoteTask<Value> {
        try await leastBusy.call(
            method, repeat each arguments, keywords: keywords, as: type, options: options)
    }

    /// Calls a method once per element, and returns the values in the order of the elements, as `Client.map`
    /// does. Each element is a call of its own.
    ///
    /// - Parameter bufferSize: the most elements that are read ahead; nil: four for each call that can run.
    public func map<each Inputs: Sequence, Value: Decodable & Sendable>(
        _ method: String, over inputs: repeat each Inputs, as type: Value.Type = Value.self,
        bufferSize: Int? = nil, options: TaskOptions = TaskOptions()
    ) -> RemoteValues<Value> where repeat (each Inputs).Element: Encodable {
        RemoteValues(
            lease: client.lease, function: actors[0].about.dispatcher, rows: MapRows(repeat each inputs),
            chunkSize: nil, bufferSize: bufferSize ?? Limits.poolCallsAhead * concurrency * actors.count,
            options: options, pool: PoolCalls(method: method, actors: actors, load: load))
    }

    /// Ends all actors at once; see `RemoteActor.kill`.
    public func kill() async throws { for actor in actors { try await actor.kill() } }

    /// Ends each actor after its calls; see `RemoteActor.close`.
    public func close() async throws { for actor in actors { try await actor.close() } }
}

/// Spreads the elements of a map over a pool.
struct PoolCalls {
    fileprivate let method: String
    fileprivate let actors: [RemoteActor]
    fileprivate let load: PoolLoad

    /// How to submit the next element, and whom to tell of its task.
    func next(_ options: TaskOptions) throws -> (submission: MethodSubmission, submitted: (TaskEntry) -> Void)
    {
        let member = load.choose()
        return (try actors[member].submission(of: method, options), { load.add($0, to: member) })
    }
}

/// The unfinished calls of each member of a pool.
private final class PoolLoad: Sendable {
    private struct Member {
        let id: String
        /// Oldest first. A call that ends before an older one counts until that one has ended too.
        var calls: ArraySlice<TaskEntry> = []
        var hasEnded = false

        mutating func dropEndedCalls() {
            while let call = calls.first, let end = call.end {
                calls.removeFirst()
                if case .outcome(let outcome) = end, outcome.firstCause == id { hasEnded = true }
            }
            // A slice keeps its whole array.
            if calls.startIndex > calls.count { calls = Array(calls)[...] }
        }
    }

    private let state: Mutex<(members: [Member], last: Int)>

    init(_ actors: [RemoteActor]) { state = Mutex((actors.map { Member(id: $0.id) }, actors.count - 1)) }

    /// Equally busy members take turns. One that has ended comes last, although its calls end the fastest.
    func choose() -> Int {
        state.withLock { state in
            var best = (member: 0, load: Int.max)
            for step in 1...state.members.count where best.load > 0 {
                let member = (state.last + step) % state.members.count
                state.members[member].dropEndedCalls()
                let load = state.members[member].hasEnded ? .max : state.members[member].calls.count
                if load < best.load { best = (member, load) }
            }
            state.last = best.member
            return best.member
        }
    }

    /// The same as a handle that counts its calls.
    func choose(among actors: [RemoteActor]) -> RemoteActor {
        let member = choose()
        var actor = actors[member]
        actor.submitted = { self.add($0, to: member) }
        return actor
    }

    func add(_ call: TaskEntry, to member: Int) { state.withLock { $0.members[member].calls.append(call) } }
}

extension ReceivedOutcome {
    /// The id of the task that failed first, if this one has failed because of another.
    fileprivate var firstCause: String? {
        guard head.reason == .dependencyFailed,
            let part = parts.first(where: { $0.kind == .exceptionSummary })
        else { return nil }
        return (try? NeutralValue(viewing: part.bytes))?["task"]?.string
    }
}
