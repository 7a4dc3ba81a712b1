import Logging
import TaskModel
import Wire

/// The messages of a queue, as `MessageQueue.consume` returns them. Each iteration is a consumer of its own.
///
/// When an iteration is left, the messages that it has prefetched go back to the queue, and their delivery
/// does not count. If its Swift task is cancelled, it throws `CancellationError`.
public struct QueueConsumer<Value: Codable & Sendable>: AsyncSequence, Sendable {
    let queue: MessageQueue<Value>
    let mode: ConsumeMode
    let timeout: Duration?

    /// One consumer.
    public struct Iterator: AsyncIteratorProtocol {
        fileprivate var reader: QueueReader<Value>?
        fileprivate let timeout: Duration?

        /// The next message; nil once none has come for the `timeout`.
        nonisolated(nonsending) public mutating func next() async throws -> QueueMessage<Value>? {
            // The reader is dropped, and so closed, unless it returns a message.
            guard let reader = reader.take(), let message = try await reader.next(within: timeout) else {
                return nil
            }
            self.reader = reader
            return message
        }
    }

    /// Makes a consumer, which takes no message before its first `next`.
    public func makeAsyncIterator() -> Iterator {
        Iterator(reader: QueueReader(queue, mode), timeout: timeout)
    }
}

/// Decodes the deliveries of one consumer, and closes the consumer when it is dropped.
final class QueueReader<Value: Codable & Sendable> {
    private let queue: MessageQueue<Value>
    private let mode: ConsumeMode
    private var source: (any DeliverySource)?
    /// Dead letters that cannot be decoded. They have nowhere to go, and would come again at once if they
    /// were given back before the end.
    private var skipped: [MessageID] = []

    init(_ queue: MessageQueue<Value>, _ mode: ConsumeMode) {
        self.queue = queue
        self.mode = mode
    }

    deinit {
        outsideLocks { [source, skipped, queue] in
            source?.close()
            if !skipped.isEmpty { queue.handle.giveBack(skipped, Rejection(isUnread: true)) }
        }
    }

    nonisolated(nonsending) func next(within timeout: Duration?) async throws -> QueueMessage<Value>? {
        let source = try source ?? open()
        while let delivery = try await source.next(within: timeout) {
            do throws(NeutralError) {
                let (value, envelope) = try queue.coding.open(delivery.value)
                return QueueMessage(value, delivery, queue.handle, isHeld: true, envelope: envelope)
            } catch {
                reject(delivery.id, "a Swift consumer cannot read it as \(Value.self): \(error)")
            }
        }
        return nil
    }

    private func open() throws -> any DeliverySource {
        if case .prefetching(let count?) = mode, !(1...Int(Int32.max)).contains(count) {
            throw ServiceError(.invalid, "prefetch is \(count), but must be from 1 to \(Int32.max)")
        }
        let made = try queue.handle.checkedTransport.consume(mode)
        source = made
        return made
    }

    private func reject(_ id: MessageID, _ cause: String) {
        let reason = String(cause.prefix(Limits.rejectionCharactersMax))
        guard queue.name.hasSuffix(".dead") else {
            return queue.handle.giveBack([id], Rejection(reason: reason, isDead: true))
        }
        skipped.append(id)
        Logger(label: "isthmus").warning(
            "a dead letter is skipped",
            metadata: ["queue": "\(queue.name)", "id": "\(id)", "why": "\(reason)"])
    }
}
