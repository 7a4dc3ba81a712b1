import TaskModel
import Wire

/// The reading end of a stream. It tells the producer what was taken, and stops its task when it goes.
final class ItemReader: Sendable {
    private struct State {
        /// The rest of the write that is being taken.
        var items: ArraySlice<EncodedValue> = []
        var taken = 0
        var isClosed = false
    }

    let handle: TaskHandle
    private let function: TaskFunction
    private let batches: ServiceStream<[EncodedValue]>
    private let state = ClientMutex(State())

    init(_ batches: ServiceStream<[EncodedValue]>, _ handle: TaskHandle, _ function: TaskFunction) {
        (self.batches, self.handle, self.function) = (batches, handle, function)
        let ended = Waiter<TaskEnd>()
        handle.entry.wait(ended)
        // A producer only ends when its items have arrived. This must not keep the reader alive.
        Task.detached {
            _ = await ended.value
            batches.stop()
        }
    }

    deinit { outsideLocks { [handle, batches] in ItemReader.stop(handle, batches) } }

    func close() {
        state.withLock { ($0.items, $0.isClosed) = ([], true) }
        Self.stop(handle, batches)
    }

    private static func stop(_ handle: TaskHandle, _ batches: ServiceStream<[EncodedValue]>) {
        if handle.entry.end == nil { handle.stopReading() }
        batches.close()
    }

    nonisolated(nonsending) func next<Item>(_ reading: NeutralReading<Item>) async throws -> Item? {
        do {
            guard let (payload, number, isLast) = try await take() else { return nil }
            // Only afterwards, because the producer drops a large item when it hears that it was taken.
            defer { if isLast { batches.demand(limit: number + Limits.readItemsAhead) } }
            guard let original = TaskID(item: payload) else { return try decode(payload, number, reading) }
            let attached = try await handle.session.attach(to: original, lease: handle.lease)
            return try await RemoteTask<Item>(handle: attached).value
        } catch {
            close()
            handle.session.forwarder.failures.note(error)
            throw error.restored
        }
    }

    /// The next item, its number from 1, and whether it is the last of its write.
    nonisolated(nonsending) private func take() async throws -> (EncodedValue, Int, Bool)? {
        while true {
            let found = state.withLock { state -> (EncodedValue, Int, Bool)? in
                guard let item = state.items.popFirst() else { return nil }
                state.taken += 1
                return (item, state.taken, state.items.isEmpty)
            }
            if let found { return found }
            if state.withLock({ $0.isClosed }) { return nil }
            guard case .item(let items) = try await batches.next(within: nil) else { break }
            state.withLock { if !$0.isClosed { $0.items = items[...] } }
        }
        if state.withLock({ $0.isClosed }) { return nil }
        if let error = try await RemoteTask<NoValue>(handle: handle).outcome.error { throw error }
        return nil
    }

    private func decode<Item>(
        _ payload: EncodedValue, _ number: Int, _ reading: NeutralReading<Item>
    ) throws(IsthmusError) -> Item {
        do throws(NeutralError) {
            guard payload.codec == .neutral else { throw NeutralError("it is not in the neutral form") }
            return try reading.read(NeutralValue(viewing: .array(payload.bytes)))
        } catch {
            throw .resultNotDecodable(
                TaskFailure(
                    task: handle.task?.description ?? "", function: function.description, attempt: 0,
                    worker: "",
                    detail: "Item \(number) is not a \(Item.self): \(error)", output: ""))
        }
    }
}
