import FoundationEssentials
import Posix
import Wire

/// One task of a cached Swift function, in its executor. Only that knows which build runs, and has the values
/// of the tasks among the arguments.
final class CachedCall: Sendable {
    /// Set while the function computes a result. With a closure as its value, the optimised code of Swift
    /// 6.3.1 crashes in `withValue`.
    @TaskLocal static var computing: CachedCall?

    private let function: TaskRegistry.Function
    private let caching: ResultCaching
    private let initializer: NeutralValue
    private let headers: [NeutralPair]
    private let remark = ClientMutex("")
    /// What the running computation has read that a hit could not check again.
    private let unseen = ClientMutex<String?>(nil)

    /// - Parameters:
    ///   - initializer: the call that has prepared this process for the session.
    ///   - headers: those of the caller's hooks on which the result may depend.
    init(
        _ function: TaskRegistry.Function, _ caching: ResultCaching, initializer: NeutralValue,
        headers: [NeutralPair]
    ) {
        (self.function, self.caching, self.initializer) = (function, caching, initializer)
        self.headers = headers
    }

    /// For the outcome: "cached", why a result was computed again or not stored, or nothing.
    var detail: String { remark.withLock { $0 } }

    func run(_ arguments: CallArguments, isChunked: Bool) async throws -> NeutralValue {
        let name = function.signature.name
        guard function.signature.kind == .function else {
            throw CallFailure.argumentsNotDecodable("\(name) is a stream or an actor, so it cannot be cached")
        }
        let group = blake2b128(Array("swift:\(name)".utf8)).prefix(8).hexadecimal
        let store: any ResultStore =
            try caching.directory.map { try DirectoryResults($0, group: group, refreshes: caching.refresh) }
            ?? ClusterResults(group: group, refreshes: caching.refresh)
        if arguments.keywords.first?.name == ResultCaching.clearing {
            return NeutralValue(try await store.clear())
        }
        guard isChunked else {
            let (value, isHit) = try await result(of: function.signature.bind(arguments), in: store)
            if isHit { remark.withLock { $0 = "cached" } }
            return value
        }
        let rowByRow = TaskRegistry.Body.suspending { [self] rows, results in
            let columns = rows.columns.map(\.values)
            var values: [NeutralValue] = []
            defer { results = CallColumn(packing: values) }
            for row in 0..<rows.count {
                try Task.checkCancellation()
                values.append(try await result(of: columns.map { $0[row] }, in: store).value)
            }
        }
        return try await ChunkedCall(.init(signature: function.signature, body: rowByRow))
            .run(arguments.positional)
    }

    private func result(of arguments: [NeutralValue], in store: any ResultStore) async throws -> (
        value: NeutralValue, isHit: Bool
    ) {
        let key = try key(of: arguments)
        if let value = await stored(key, in: store) { return (value, true) }
        // The lock only saves work. Without a client or an answer, equal calls each compute their result.
        let lock = try? await TaskContext.current?.client.lock("\(ClusterResults.name)/\(key)")
        // A try keeps the slot however slowly the scheduler answers; a lent slot gets another process. It
        // throws if an equal call holds the lock, and only then does this one wait.
        var turn = try? await lock?.acquire(timeout: .zero)
        if turn == nil { turn = try? await lock?.acquire() }
        defer { turn?.release() }
        if let value = await stored(key, in: store) { return (value, true) }
        let lease = await self.lease(key, in: store)
        defer { lease?.release() }
        unseen.withLock { $0 = nil }
        var watch = FileWatch()
        let shared = SharedOutputs()
        let value = try await Self.$computing.withValue(self) { try await function.body.call(arguments) }
        // A function may answer a cancellation with a part of its result.
        try Task.checkCancellation()
        let named = try ExecutorContext.summary.get().files.map { NeutralValue.string($0) }
        var files = watch.states(arguments: named + [initializer] + arguments, result: value)
        if let path = await shared.invalidateContested(among: watch.outputs) {
            remark.withLock { $0 = "the result was not stored: another cached call has written \(path) too" }
            return (value, false)
        }
        if let words = unseen.withLock({ $0 }) ?? watch.unseen {
            guard caching.ttl != nil else {
                remark.withLock {
                    $0 =
                        "the result was not stored: the call \(words), where a change would not be noticed. "
                        + "Pass the data as an argument, or set a ttl"
                }
                return (value, false)
            }
            files.append(FileState(.unseen, ""))
        }
        guard let libraries = ExecutorContext.laterLibraries() else {
            remark.withLock {
                $0 = "the result was not stored: a loaded library has been replaced. Restart the worker"
            }
            return (value, false)
        }
        let result = StoredResult(value, files: files + libraries)
        do {
            if try await lease?.fill(result.encoded(key: key)) == false {
                remark.withLock {
                    $0 = "the result was not stored: it was cleared or replaced while the call ran"
                }
            }
        } catch {
            remark.withLock { $0 = "the result was not stored: \(error)" }
        }
        return (value, false)
    }

    /// Call it for a read that a hit could not check again.
    func note(unseen words: String) { unseen.withLock { $0 = words } }

    /// Nil if the store fails. The call then runs all the same.
    private func lease(_ key: String, in store: any ResultStore) async -> (any ResultLease)? {
        do {
            return try await store.lease(key)
        } catch {
            remark.withLock { $0 = "the result was not stored: \(error)" }
            return nil
        }
    }

    private func stored(_ key: String, in store: any ResultStore) async -> NeutralValue? {
        guard !caching.refresh, let data = try? await store.get(key),
            let result = StoredResult(data, key: key),
            result.age <= caching.ttl ?? .infinity, caching.ttl != nil || !result.needsLifetime
        else { return nil }
        guard let path = result.changedPath else { return result.value }
        // In a chunk, an earlier element may have left a remark.
        remark.withLock { if $0.isEmpty { $0 = "computed again: \(path) has changed" } }
        return nil
    }

    private func key(of arguments: [NeutralValue]) throws -> String {
        var arguments = arguments
        for (place, type) in zip(arguments.indices, function.signature.types) where type is any Unordered.Type
        {
            arguments[place] = try Self.sorted(arguments[place], isSet: type is any SetAlgebra.Type)
        }
        let name = NeutralValue.string(function.signature.name)
        let named = headers.isEmpty ? name : NeutralValue.array([name, .map(headers)])
        let call: [NeutralValue] = [.string(try ExecutorContext.summary.get().digest), named, initializer]
        return blake2b128(try NeutralValue.array(call + arguments).encoded()).hexadecimal
    }

    private static func sorted(_ value: NeutralValue, isSet: Bool) throws -> NeutralValue {
        func ordered<One>(_ all: [One], by key: (One) -> NeutralValue) throws -> [One] {
            try all.map { (try key($0).encoded(), $0) }.sorted { $0.0.lexicographicallyPrecedes($1.0) }.map(
                \.1)
        }
        if isSet, case .array(let elements) = value { return .array(try ordered(elements) { $0 }) }
        if !isSet, case .map(let pairs) = value { return .map(try ordered(pairs, by: \.key)) }
        return value
    }
}

/// A parameter that cannot see the order of its entries, which a Swift client sends in any order.
private protocol Unordered {}
extension Dictionary: Unordered {}
extension Set: Unordered {}
