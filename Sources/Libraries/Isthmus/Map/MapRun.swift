import TaskModel
import Wire

/// One running `map`. Unfinished tasks are cancelled when the iteration is abandoned.
final class MapRun {
    /// A submitted task and its rows, which are kept in case the chunk has to be split.
    private struct Chunk {
        let task: TaskHandle
        let rows: MapColumns
        /// Holds the handles of tasks among the elements, so that their outcomes are not released.
        let dependencies: NeutralDependencies
        let bytes: Int
    }

    private let lease: SessionLease
    private let function: TaskFunction
    private let rows: MapRows
    private let options: TaskOptions
    private let problem: String?
    private let isChunked: Bool
    /// For the map of a pool, whose elements are calls of its actors.
    private let pool: PoolCalls?
    private var pace: MapPace
    /// Those before `firstPending` are nil, because their handles would keep their results in the cluster.
    private var pending: [Chunk?] = []
    private var firstPending = 0
    /// The number of elements that are in flight or received but not yet returned.
    private var elements = 0
    /// The remaining values of the first chunk, in reverse order.
    private var values: [NeutralValue] = []
    /// The outcome and the task that `values` came from.
    private var current: (outcome: ReceivedOutcome, entry: TaskEntry)?
    /// The error that ends the sequence, thrown after the values before it have been returned.
    private var error: (any Error)?
    private var isAtEnd = false
    private let room = MapRoom()
    /// The context of the code that has made the map. If it is empty, the elements get that of the reader.
    private let headers = Envelope.currentHeaders()
    private var watcher: Task<Void, Never>?

    init(
        _ lease: SessionLease, _ function: TaskFunction, _ rows: MapRows, chunkSize: Int?, bufferSize: Int?,
        _ options: TaskOptions, pool: PoolCalls? = nil
    ) {
        self.pool = pool
        self.lease = lease
        self.rows = rows
        if lease.session.isDetached {
            problem =
                "a detached client has no map, because a map only runs while it is iterated: call submit for "
                + "each element"
        } else {
            problem = [("chunkSize", chunkSize), ("bufferSize", bufferSize)]
                .first { $1.map { $0 < 1 } ?? false }.map { "\($0.0) must be >= 1" }
        }
        // The other options apply to single calls, so each call must be a task of its own.
        isChunked =
            options.isIdempotent && options.retries.count == 0 && options.result == .neutral
            // The name may be that of a registered task, which takes one message for each call.
            && options.placement.backend != "celery" && options.placement.kind != .background
            && (options.timeout == nil || chunkSize != nil) && !options.isConcurrent
            && function.kind != .command && options.placement.drives == nil && pool == nil
            && !rows.hasWholeCalls
        var function = function
        var options = options
        function.isChunked = isChunked
        if isChunked, let timeout = options.timeout { options.timeout = timeout * (chunkSize ?? 1) }
        self.function = function
        self.options = options
        pace = MapPace(
            fixed: isChunked ? chunkSize : 1, bufferSize: bufferSize,
            remaining: rows.known == 0 ? nil : rows.known,
            concurrency: options.problem == nil ? options.concurrency ?? 1 : 1)
    }

    deinit { cancel() }

    func next<Value: Decodable & Sendable>(
        isolation actor: isolated (any Actor)?, _ reading: NeutralReading<Value>
    ) async throws -> Value? {
        do {
            if let problem { throw IsthmusError.invalidOptions(problem) }
            while values.isEmpty {
                if let error {
                    self.error = nil
                    throw error
                }
                try await fill(isolation: actor)
                guard firstPending < pending.count else {
                    watcher?.cancel()
                    return nil
                }
                try await take(isolation: actor)
            }
            elements -= 1
            return try read(values.removeLast(), reading)
        } catch {
            isAtEnd = true
            cancel()
            lease.session.forwarder.failures.note(error)
            throw error.restored
        }
    }

    private func read<Value: Decodable & Sendable>(
        _ value: NeutralValue, _ reading: NeutralReading<Value>
    ) throws -> Value {
        do throws(NeutralError) {
            return try reading.read(value)
        } catch {
            guard let current else { preconditionFailure("values belong to a chunk") }
            throw current.outcome.unreadable("The value does not fit: \(error)", Value.self, current.entry)
        }
    }

    private func cancel() {
        outsideLocks { [watcher, chunks = pending[firstPending...]] in
            watcher?.cancel()
            for case let chunk? in chunks where chunk.task.entry.end == nil { chunk.task.stopReading() }
        }
        pending = []
        firstPending = 0
        values = []
    }

    // MARK: Sending

    /// Submits chunks as long as the pace allows it.
    private func fill(isolation actor: isolated (any Actor)?) async throws {
        while !isAtEnd {
            let length = pace.nextLength(chunks: pending.count - firstPending, elements: elements)
            guard length > 0 else { return }
            let dependencies = NeutralDependencies(
                forHints: function.reachesHints, forSwift: function.kind == .swift)
            var drawn = MapColumns(width: rows.width)
            do {
                if !(try rows.draw(length, &drawn, dependencies)) { isAtEnd = true }
            } catch {
                // The elements before the error are still submitted and returned.
                self.error = error
                isAtEnd = true
            }
            guard drawn.count > 0 else { break }
            pending.append(try await send(drawn, dependencies, isolation: actor))
            elements += drawn.count
            pace.submitted(drawn.count)
            // The calls of a chunk share the values of tasks, which must also fit into one store together.
            if !dependencies.tasks.isEmpty { pace.stopChunking() }
        }
    }

    private func send(
        _ rows: MapColumns, _ dependencies: NeutralDependencies, isolation actor: isolated (any Actor)?
    ) async throws -> Chunk {
        if headers.isEmpty { return try await submit(rows, dependencies, isolation: actor) }
        return try await Envelope.$headersOfMap.withValue(
            headers, operation: { try await submit(rows, dependencies, isolation: actor) }, isolation: actor)
    }

    private func submit(
        _ rows: MapColumns, _ dependencies: NeutralDependencies, isolation actor: isolated (any Actor)?
    ) async throws -> Chunk {
        if let pool {
            let (task, bytes) = try await pool.submit(rows.row(0), dependencies, options)
            return Chunk(task: task, rows: rows, dependencies: dependencies, bytes: bytes)
        }
        let arguments: NeutralValue
        if isChunked {
            arguments = .array([.array(rows.columns.map { CallColumn(packing: $0).neutral })])
        } else {
            arguments = self.rows.hasWholeCalls ? rows.columns[0][0] : .array(rows.row(0))
        }
        let call = try EncodedCall(arguments, dependencies, for: function.kind)
        let task = try await lease.session.submit(
            function, options, call.encoding, dependencies: try call.tasks(), lease: lease)
        // The caller will read every value, so request it even if it is large.
        lease.session.want(task.entry.id)
        room.add(task.entry)
        watcher = watcher ?? Task.detached { [room, session = lease.session] in await room.watch(session) }
        return Chunk(task: task, rows: rows, dependencies: dependencies, bytes: call.encoding.count)
    }

    // MARK: Receiving

    /// Waits for the first chunk, then takes its values or splits it.
    private func take(isolation actor: isolated (any Actor)?) async throws {
        guard let chunk = pending[firstPending] else { preconditionFailure("a chunk is taken once") }
        room.beginWait(for: chunk.task.entry.id)
        let end = await chunk.task.value()
        room.endWait()
        if firstPending == pending.count { return }
        pending[firstPending] = nil
        firstPending += 1
        if firstPending > 1_024 {
            pending.removeFirst(firstPending)
            firstPending = 0
        }
        let entry = chunk.task.entry
        switch end {
        case .interrupted: throw CancellationError()
        case .failed(let error): throw error
        case .outcome(let outcome):
            pace.finished(
                elements: chunk.rows.count, bytes: max(chunk.bytes, outcome.valueBytes),
                waited: Double(outcome.head.waitedMicroseconds) / 1e6,
                ran: Double(outcome.head.ranMicroseconds) / 1e6)
            current = (outcome, entry)
            guard isChunked else {
                values = [try outcome.neutralValue(of: entry)]
                return
            }
            if chunk.rows.count > 1, outcome.callsForSplit(of: entry) {
                // Split the chunk until the element that causes this is alone.
                let middle = chunk.rows.count / 2
                var halves: [Chunk?] = []
                for part in [0..<middle, middle..<chunk.rows.count] {
                    let rows = MapColumns(chunk.rows, rows: part)
                    halves.append(try await send(rows, chunk.dependencies, isolation: actor))
                }
                pending.insert(contentsOf: halves, at: firstPending)
                return
            }
            let (values, failure) = try outcome.chunk(of: entry)
            self.values = values.reversed()
            if let failure {
                error = failure
                isAtEnd = true
            }
        }
    }
}

extension ReceivedOutcome {
    /// The size of the value.
    var valueBytes: Int { parts.first { $0.kind == .value }?.bytes.count ?? 0 }

    /// Whether an element has killed the executor, or the chunk is too large for the stores.
    func callsForSplit(of entry: TaskEntry) -> Bool {
        if case .executorCrashed? = error(of: entry) { return true }
        return head.reason == .limitExceeded
    }

    /// The values of a chunk in order, and the error of the first element that failed, if any.
    func chunk(of entry: TaskEntry) throws(IsthmusError) -> ([NeutralValue], IsthmusError?) {
        let value = try neutralValue(of: entry)
        guard case .array(let pair) = value, pair.count == 2, let values = try? CallColumn(pair[0]).values
        else {
            throw unreadable("The value is \(value.kind) instead of the values of a chunk", nil, entry)
        }
        guard case .map = pair[1] else { return (values, nil) }
        let message = pair[1]["message"]?.string ?? ""
        if pair[1]["problem"] == .bool(true) {
            return (values, .resultNotDecodable(failure(of: entry, detail: message)))
        }
        return (values, exception(pair[1], pair[1]["traceback"]?.string ?? "", entry))
    }
}
