import TaskModel
import Wire

extension PythonObject: AsyncSequence {
    /// Takes the elements of an iterable or an asynchronous iterable.
    ///
    /// A built-in collection is read ahead. If another call may have changed it, the rest is read again.
    public struct AsyncIterator: AsyncIteratorProtocol {
        private var iterable: PythonObject?
        private var iterator: PythonObject?
        /// In reverse order.
        private var ahead: [PythonObject] = []
        /// The epoch in which `ahead` is right; nil if the collection cannot change.
        private var epoch: Int?
        private var taken = 0

        fileprivate init(iterable: PythonObject) { self.iterable = iterable }

        /// The next element; nil after the last one, and after an error.
        public mutating func next() async throws -> PythonObject? {
            if let iterable = iterable.take() {
                iterator = try await iterable.perform(.verb("iterate"), [iterable]).object()
            }
            guard let current = iterator.take() else { return nil }
            try Task.checkCancellation()
            let process = try await current.owningProcess()
            let isStale = epoch != nil && epoch != process.calls.epoch
            if ahead.isEmpty || isStale { try await read(current, process, isStale: isStale) }
            guard let element = ahead.popLast() else { return nil }
            (iterator, taken) = (current, taken + 1)
            return element
        }

        private mutating func read(_ source: PythonObject, _ process: PythonProcess, isStale: Bool)
            async throws
        {
            let sizes = Limits.pythonReadAhead
            let count = isStale ? 1 : Swift.min(Swift.max(4 * taken, sizes.lowerBound), sizes.upperBound)
            let first = process.nextNumber(count: count)
            // The beginning and the end of this call count, and no other.
            let expected = process.calls.epoch + 2
            ahead = []
            do {
                let reply = try await source.perform(
                    .verb("read"), [source, taken, first, count], [], .wantsValue)
                let parts = reply.content.listed
                (epoch, taken) = (parts.first == .bool(true) ? nil : expected, 0)
                for (number, part) in zip(first..., parts.dropFirst().map(\.listed)) where !part.isEmpty {
                    let copy = part.count > 1 ? (part[1], expected) : nil
                    ahead.append(PythonReference(process, number, form: part[0], copy: copy).object)
                }
                ahead.reverse()
            } catch {
                process.release(Array(first..<first + count))
                throw error
            }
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
