import FoundationEssentials
import TaskModel
import Wire

extension TaskFunction {
    /// The same Swift function, but an equal call returns the stored result. Calls are equal if they have the
    /// same executable, shared libraries, arguments, initializer and environment, and the same headers of
    /// hooks apart from the trace context. An error is not stored. A call runs again if a file that its
    /// arguments or its result name has changed or gone. A call that reads a cache or calls an actor is
    /// reused only with a `ttl`.
    ///
    /// - Parameters:
    ///   - directory: where the results are, on the machine of the worker; nil: in the cache of the cluster.
    ///   - ttl: an older result is computed again.
    ///   - refresh: compute the result again, and replace the stored one.
    public func cached(in directory: String? = nil, ttl: Duration? = nil, refresh: Bool = false)
        -> TaskFunction
    {
        var function = self
        function.caching = ResultCaching(
            directory: directory.map { $0.isEmpty ? $0 : URL(filePath: $0).absoluteURL.path },
            ttl: ttl.map { $0 / .seconds(1) }, refresh: refresh)
        return function
    }
}

extension Client {
    /// Removes the stored results of a function from `cached(in:ttl:refresh:)`, also those of other builds.
    /// A call that is running meanwhile returns its result, but does not store it.
    ///
    /// - Parameter options: those of the task that does it. They choose the machine of a directory.
    /// - Returns: the number of results.
    @discardableResult
    public func clearCached(_ function: TaskFunction, options: TaskOptions = TaskOptions()) async throws
        -> Int
    {
        let function = function.caching == nil ? function.cached() : function
        return try await submit(function, keywords: [ResultCaching.clearing: true], options: options).value
    }
}

/// The field `cache` in the definition of a Swift function.
struct ResultCaching: Hashable, Sendable, Codable {
    /// The keyword of a call that removes the results.
    static let clearing = "isthmus: clear cached results"

    let directory: String?
    /// In seconds.
    let ttl: Double?
    let refresh: Bool

    func field(of function: TaskFunction) throws(IsthmusError) -> NeutralPair {
        guard function.kind == .swift else {
            throw .invalidFunction(
                "\(function) cannot be cached: only Swift functions can. Use getOrCompute of a cache")
        }
        guard directory != "" else {
            throw .invalidFunction("the cache directory of \(function) has no name")
        }
        guard ttl ?? 1 > 0 else {
            throw .invalidFunction("the ttl of \(function) must be above 0; `refresh` always computes again")
        }
        return NeutralPair(
            .string("cache"),
            .map([
                NeutralPair(.string("directory"), directory.map { .string($0) } ?? .null),
                NeutralPair(.string("ttl"), ttl.map { .float($0) } ?? .null),
                NeutralPair(.string("refresh"), .bool(refresh)),
            ]))
    }
}
