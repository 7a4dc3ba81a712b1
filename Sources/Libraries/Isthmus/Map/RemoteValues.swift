import TaskModel
import Wire

/// The values of `Client.map`, in the order of the elements.
///
/// It can be iterated only once, because that may consume the input sequences.
public struct RemoteValues<Value: Decodable & Sendable>: AsyncSequence {
    /// The type of the function's result.
    public typealias Element = Value
    /// `IsthmusError` if an element has no value, or `CancellationError`.
    public typealias Failure = any Error

    private let run: MapRun

    init(
        lease: SessionLease, function: TaskFunction, rows: MapRows, chunkSize: Int?, bufferSize: Int?,
        options: TaskOptions, pool: PoolCalls? = nil
    ) {
        run = MapRun(lease, function, rows, chunkSize: chunkSize, bufferSize: bufferSize, options, pool: pool)
    }

    /// Makes the iterator. Nothing is submitted before the first `next`.
    public func makeAsyncIterator() -> Iterator { Iterator(run: run) }

    /// Submits elements ahead of the one that is awaited.
    public struct Iterator: AsyncIteratorProtocol {
        private let run: MapRun
        private let reading = NeutralReading<Value>()

        init(run: MapRun) { self.run = run }

        /// The next value; nil after the last one.
        public mutating func next(isolation actor: isolated (any Actor)?) async throws -> Value? {
            try await run.next(isolation: actor, reading)
        }

        /// The next value; nil after the last one.
        public mutating func next() async throws -> Value? { try await next(isolation: #isolation) }
    }
}
