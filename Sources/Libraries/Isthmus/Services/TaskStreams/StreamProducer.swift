import Posix
import TaskModel
import Wire

extension TaskRegistry {
    /// Registers a function whose items its caller reads as they come, with `Client.stream`.
    ///
    ///     registry.registerStream("words") { (path: String) in Words(of: path) }
    ///
    /// The next item is only asked for while the reader keeps up. If the reader goes away, the Swift task
    /// that iterates is cancelled.
    ///
    /// - Parameter body: a function with any number of arguments, which returns an `AsyncSequence`.
    public mutating func registerStream<each Argument: Decodable & Sendable, Items: AsyncSequence>(
        _ name: String, parameters: [String]? = nil, documentation: String? = nil,
        _ body: @escaping @Sendable (repeat each Argument) async throws -> Items
    ) where Items: SendableMetatype, Items.AsyncIterator: SendableMetatype, Items.Element: Encodable {
        let signature = Signature(
            .stream, name, parameters, documentation,
            takes: Signature.list(repeat (each Argument).self), returns: Items.Element.self)
        var count = 0
        func next<One: Decodable & Sendable>(_ type: One.Type) -> ArgumentReading<One> {
            count += 1
            return ArgumentReading(signature, count)
        }
        let readings = (repeat next((each Argument).self))
        let wanted = count
        add(
            signature,
            .suspending { rows, results in
                let (ticket, values) = try StreamProducer.split(
                    rows.isChunk ? [] : rows.columns.flatMap(\.values), name)
                let rows = CallRows(values)
                try rows.expect(wanted, name)
                let arguments = (repeat (each readings).column(rows))
                var producer = try await StreamProducer(name, ticket)
                try await producer.run(try await body(repeat try (each arguments)[0]))
                results = .values([.null])
            })
    }
}

/// Iterates a sequence in a task, and sends its items.
struct StreamProducer {
    private let name: String
    private let client: Client
    private let writer: ItemWriter
    /// Of all items so far. Nil if the stream cannot resume, so that nothing will be compared.
    private var digest: Int64?
    /// A batch, in which the reader finds the large items.
    private var shelf: Client?
    /// Done when the reader has taken the last large item.
    private var lastLarge: Promise<Void>?
    /// The large items that the reader may still need.
    private var kept: [(handle: TaskHandle, taken: Promise<Void>?)] = []

    /// Takes the ticket off the end of the arguments.
    static func split(_ arguments: [NeutralValue], _ name: String) throws(CallFailure) -> (
        StreamTicket, [NeutralValue]
    ) {
        guard let ticket = try? arguments.last?.decoded(as: StreamTicket.self) else {
            throw .argumentsNotDecodable(
                "\(name) yields a stream of items: call it with stream")
        }
        return (ticket, Array(arguments.dropLast()))
    }

    init(_ name: String, _ ticket: StreamTicket) async throws {
        guard let context = TaskContext.current else {
            throw CallFailure.argumentsNotDecodable("\(name) yields a stream, which only a task can do")
        }
        self.name = name
        digest = ticket.resumes ? 0 : nil
        client = try await context.client
        writer = try await ItemWriter(client, ticket.name)
        guard ticket.resumes || writer.delivered == 0 else {
            throw ServiceError(
                .lost,
                "an earlier attempt of \(name) ended after it had delivered \(writer.delivered) items, "
                    + "so the stream cannot start again. If each attempt yields the same items, let it resume"
            )
        }
    }

    mutating func run<Items: AsyncSequence>(_ items: Items) async throws where Items.Element: Encodable {
        let writing = NeutralWriting<Items.Element>()
        var count = 0
        do {
            for try await item in items {
                try Task.checkCancellation()
                count += 1
                let encoding = try encode(item, count, writing)
                digest = digest.map { Self.digest(of: encoding, after: $0) }
                if count > writer.delivered {
                    try await Checkpoints.ofCall?.itemProduced()
                    try await send(encoding)
                }
                if count == writer.delivered, let earlier = writer.deliveredDigest, earlier != digest {
                    throw spliceError("they differ this time, at least in their encoding")
                }
            }
            // Many sequences end without an error when their task is cancelled.
            try Task.checkCancellation()
            if count < writer.delivered { throw spliceError("it has ended after \(count) items this time") }
        } catch {
            if Task.isCancelled {
                await Task { [writer] in try? await writer.finish(within: Limits.lastItemsTimeout) }.value
            } else {
                try? await finish()
            }
            await shelf?.close()
            throw error
        }
        try await finish()
        await shelf?.close()
    }

    /// Each process has its own order of sets and dictionaries, so the order of a small item's bytes does not
    /// count. For a large item, that kind of sum would take longer than sending it.
    private static func digest(of encoding: NeutralEncoding, after earlier: Int64) -> Int64 {
        var sum = UInt64(bitPattern: earlier)
        if encoding.count > Limits.inlineItemBytesMax {
            encoding.forEachPiece { sum = checksum($0, seed: sum) }
        } else {
            sum = mix(sum)
            for byte in encoding.joined() { sum &+= mix(UInt64(byte) + 1) }
        }
        return Int64(bitPattern: sum)
    }

    private func spliceError(_ evidence: String) -> ServiceError {
        ServiceError(
            .lost,
            "the stream of \(name) cannot resume after \(writer.delivered) items, because \(evidence). Start "
                + "it again, and let a stream resume only if every run yields the same items")
    }

    private func encode<Item>(
        _ item: Item, _ number: Int, _ writing: NeutralWriting<Item>
    ) throws(CallFailure) -> NeutralEncoding {
        do throws(NeutralError) {
            return try NeutralEncoding(writing.write(item))
        } catch {
            throw .resultNotEncodable("item \(number) of \(name) has no neutral form: \(error)")
        }
    }

    private mutating func send(_ encoding: NeutralEncoding) async throws {
        guard encoding.count > Limits.inlineItemBytesMax else {
            if writer.add(EncodedValue(.neutral, encoding.joined()), bytes: encoding.count, digest: digest) {
                try await writer.makeRoom()
                kept.removeAll { $0.taken?.isDone == true }
            }
            return
        }
        if shelf == nil { shelf = try await client.detached(discardResults: true) }
        guard let lease = shelf?.lease else { return }
        let handle = try await lease.session.submit(
            .python("isthmus_bridge.tasks.calls:put"), TaskOptions(), encoding, dependencies: [],
            isValue: true,
            lease: lease)
        if let error = try await RemoteTask<NoValue>(handle: handle).outcome.error { throw error }
        // So two large items can be on their way.
        _ = writer.add(handle.entry.id.asItem, bytes: Limits.unreadBytesMax / 2, digest: digest)
        lastLarge = writer.flush()
        kept.append((handle, lastLarge))
        try await writer.makeRoom()
        kept.removeAll { $0.taken?.isDone == true }
    }

    private func finish() async throws {
        writer.flush()
        if let lastLarge { await client.lease.session.wait(for: lastLarge) }
        try await writer.finish()
    }
}
