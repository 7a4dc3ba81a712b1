extension PythonObject: AsyncSequence {
    /// Takes the elements of an iterable or an asynchronous iterable, each when it is asked for.
    public struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate var iterable: PythonObject?
        fileprivate var iterator: PythonObject?

        /// The next element; nil after the last one, and after an error.
        public mutating func next() async throws -> PythonObject? {
            if let iterable = iterable.take() {
                iterator = try await iterable.perform(.verb("iterate"), [iterable]).object()
            }
            guard let current = iterator.take() else { return nil }
            let reply = try await current.perform(.verb("advance"), [current])
            if reply.kind == .exhausted { return nil }
            iterator = current
            return try reply.object()
        }
    }

    /// Begins `for element in object`, or `async for`.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(iterable: self) }
}

// Swift looks for a dynamic member only if no member has its name. Without these, the methods of
// `AsyncSequence` and `Encodable` would hide `array.max()`, `frame.drop(…)` and `text.encode()`.
extension PythonObject {
    /// The Python attribute `contains`.
    public var contains: PythonObject { self[attribute: "contains"] }
    /// The Python attribute `drop`.
    public var drop: PythonObject { self[attribute: "drop"] }
    /// The Python attribute `encode`.
    public var encode: PythonObject { self[attribute: "encode"] }
    /// The Python attribute `filter`.
    public var filter: PythonObject { self[attribute: "filter"] }
    /// The Python attribute `first`.
    public var first: PythonObject { self[attribute: "first"] }
    /// The Python attribute `map`.
    public var map: PythonObject { self[attribute: "map"] }
    /// The Python attribute `max`.
    public var max: PythonObject { self[attribute: "max"] }
    /// The Python attribute `min`.
    public var min: PythonObject { self[attribute: "min"] }
    /// The Python attribute `prefix`.
    public var prefix: PythonObject { self[attribute: "prefix"] }
    /// The Python attribute `reduce`.
    public var reduce: PythonObject { self[attribute: "reduce"] }
}
