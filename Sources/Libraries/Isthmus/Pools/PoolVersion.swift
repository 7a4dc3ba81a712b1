// What the actors of a pool are made from, and how that outlasts a session.

import Logging
import TaskModel
import Wire

/// All that an actor of a pool starts from. The variables and packages of a client never change.
final class PoolVersion: Sendable {
    let constructor: TaskFunction
    let call: EncodedCall
    let code: ShippedCode
    let generation: Int
    /// The digest of a version that another program has made. The constructor is then that of an earlier one.
    let foreignDigest: String?
    /// The checksums of the modules that its actors have imported from files outside of installed packages.
    private let modules = ClientMutex<[String: NeutralValue]>([:])

    init(
        _ constructor: TaskFunction, _ call: EncodedCall, _ code: ShippedCode, generation: Int = 0,
        foreignDigest: String? = nil
    ) {
        self.generation = generation
        self.foreignDigest = foreignDigest
        self.constructor = constructor
        self.call = call
        self.code = code
    }

    /// In a form that is the same each time that they are encoded. This client has encoded them, so they
    /// decode unless they are so malformed that no executor can start an actor with them.
    fileprivate var arguments: NeutralValue? {
        (try? NeutralValue(viewing: .array(call.encoding.joined())))?.withSortedKeys
    }

    func renumbered(_ generation: Int, foreignDigest: String?) -> PoolVersion {
        PoolVersion(constructor, call, code, generation: generation, foreignDigest: foreignDigest)
    }

    /// Finds the actor with this name, or makes one that outlives the client.
    func sharedActor(named name: String, _ options: ActorOptions, _ client: Client) async throws
        -> RemoteActor
    {
        var options = options
        options.name = name
        options.outlivesClient = true
        var content =
            Array("\(constructor) \(constructor.usesHints)".utf8) + ((try arguments?.encoded()) ?? [])
        if case .source(let text, _) = constructor.form { content += text.utf8 }
        for (path, file) in code.files.sorted(by: { $0.key < $1.key }) {
            content += Array(path.utf8) + blake2b128(file.content)
        }
        options.version =
            foreignDigest ?? blake2b128(content).map { String($0, radix: 16) }.joined(separator: ".")
        var found = try await client.findActor(name)
        if found == nil, foreignDigest == nil {
            do {
                return try await client.createActor(constructor, call, options, code: code)
            } catch IsthmusError.refused(let failure) {
                // Another program may have been faster.
                found = try await client.findActor(name)
                if found == nil { throw IsthmusError.refused(failure) }
            }
        }
        guard let found, found.about.version == options.version else {
            throw IsthmusError.invalidOptions(
                found == nil
                    ? "the actor \(name) has ended, and another program has made it: call `replace`"
                    : "the actor \(name) has another class, other arguments or other code than this pool: "
                        + "put your release into the pool's name, or kill the old actors first")
        }
        return found
    }

    /// Returns the modules that an actor has in another form than the first one that has imported them.
    func noteModules(_ checksums: [NeutralPair]) -> [String] {
        modules.withLock { modules in
            var edited: [String] = []
            for pair in checksums {
                guard let name = pair.key.string else { continue }
                let known = modules[name] ?? pair.value
                modules[name] = known
                if known != pair.value { edited.append(name) }
            }
            return edited
        }
    }
}

extension NeutralValue {
    /// Equal dictionaries of Swift differ in their order.
    var withSortedKeys: NeutralValue {
        switch withoutOrigin {
        case .array(let elements): .array(elements.map(\.withSortedKeys))
        case .map(let pairs):
            .map(
                pairs.sorted { "\($0.key)" < "\($1.key)" }.map {
                    NeutralPair($0.key, $0.value.withSortedKeys)
                })
        case let value: value
        }
    }
}

/// What a pool was made with, and the version and size that it has now.
final class PoolPlan: Sendable {
    private struct State {
        var version: PoolVersion
        var size: Int
        var isReplaced = false
        var isResized = false
    }

    fileprivate let first: PoolVersion
    private let options: ActorOptions
    private let serving: ServingOptions?
    private let state: ClientMutex<State>

    init(_ version: PoolVersion, size: Int, _ options: ActorOptions, _ serving: ServingOptions?) {
        first = version
        self.options = options
        self.serving = serving
        state = ClientMutex(State(version: version, size: size))
    }

    var version: PoolVersion { state.withLock { $0.version } }
    var size: Int { state.withLock { $0.size } }
    fileprivate var isReplaced: Bool { state.withLock { $0.isReplaced } }

    func replace(with version: PoolVersion) {
        state.withLock { state in
            state.version = version
            state.isReplaced = true
        }
    }

    func resize(to size: Int) {
        state.withLock { state in
            state.size = size
            state.isResized = true
        }
    }

    fileprivate func isMade(like other: PoolPlan) -> Bool {
        first.constructor == other.first.constructor && options == other.options && serving == other.serving
            && first.arguments == other.first.arguments
    }

    /// Takes the version and the size of a pool of a lost session.
    /// - Returns: false if its version cannot be made, because the tasks among its arguments are lost too.
    fileprivate func takeOver(from earlier: PoolPlan) -> Bool {
        var next = earlier.state.withLock { $0 }
        if !next.isResized { next.size = size }
        let isLost = !next.version.call.dependencies.isEmpty
        if isLost, next.isReplaced { return false }
        if isLost { next.version = PoolVersion(first.constructor, first.call, next.version.code) }
        state.withLock { [next] in $0 = next }
        return true
    }
}

/// The pools that the closure of a `SessionValue` has made the last time.
package final class KeptPools: Sendable {
    private let plans = ClientMutex<[PoolPlan]>([])

    package init() {}

    /// Runs the closure. Its pools go on from their predecessors, and its actors are killed if it throws.
    package func make<Value: Sendable>(
        with client: Client, _ make: @Sendable (Client) async throws -> Value
    ) async throws -> Value {
        let attempt = SessionValueAttempt(after: plans.withLock { $0 })
        do {
            let value = try await SessionValueAttempt.$current.withValue(attempt) { try await make(client) }
            let made = attempt.end()
            plans.withLock { $0 = made.plans }
            for plan in made.earlier where plan.isReplaced {
                client.lease.session.logger.error(
                    """
                    a pool has lost the version that `replace` gave it. To keep it through a restart, make \
                    the pool with the same arguments each time, and pass no task and no result of `put` to \
                    `replace`
                    """, metadata: ["type": "\(plan.first.constructor.shortName)"])
            }
            return value
        } catch {
            // An actor that cannot be reached has ended with its session.
            for actor in attempt.end().actors { _ = try? await actor.kill() }
            throw error
        }
    }
}

/// One run of the closure of a `SessionValue`.
final class SessionValueAttempt: Sendable {
    fileprivate struct State {
        /// The plans of the last run that no pool has taken over.
        var earlier: [PoolPlan] = []
        var plans: [PoolPlan] = []
        var actors: [RemoteActor] = []
    }

    @TaskLocal static var current: SessionValueAttempt?

    /// Nil after the run, whose Swift tasks may go on.
    private let state: ClientMutex<State?>

    fileprivate init(after earlier: [PoolPlan]) { state = ClientMutex(State(earlier: earlier)) }

    func add(_ actor: RemoteActor) { state.withLock { $0?.actors.append(actor) } }

    /// Gives a new pool what the equal pool of the last run had at its end.
    func add(_ plan: PoolPlan) {
        state.withLock { state in
            state?.plans.append(plan)
            guard let earlier = state?.earlier,
                let place = earlier.firstIndex(where: { plan.isMade(like: $0) }),
                plan.takeOver(from: earlier[place])
            else { return }
            state?.earlier.remove(at: place)
        }
    }

    fileprivate func end() -> State { state.withLock { $0.take() } ?? State() }
}
