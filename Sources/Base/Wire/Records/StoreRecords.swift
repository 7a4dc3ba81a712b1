package import TaskModel

/// A payload that stays in object stores.
package struct StoredReference: Hashable, Sendable, BitwiseCopyable {
    package static let bytes = 32
    static let bytesWithDigest = 40

    package let object: SizedObject
    package let codec: Codec
    /// How many attachments the payload has when it is sent as bytes.
    package let attachments: Int
    /// Of the content, if the value may have to be computed again.
    package var digest: UInt64?

    package init(_ object: SizedObject, codec: Codec, attachments: Int) {
        self.object = object
        self.codec = codec
        self.attachments = attachments
    }

    /// Reads a payload of the form `stored` from the bytes in which it was found.
    package init(_ payload: PayloadView, in bytes: RawSpan) throws(WireError) {
        var reader = ByteReader(bytes, at: payload.inlineStart)
        let id = try reader.objectID()
        attachments = try reader.count(upTo: Limits.attachmentsPerRecordMax, "attachments of an object")
        object = SizedObject(id, bytes: try reader.objectSize())
        codec = payload.codec
        if payload.inlineCount == Self.bytesWithDigest { digest = try reader.uint64("digest") }
    }
}

/// The body of a `store` record.
package enum StoreMessage: Hashable, Sendable {
    case command(StoreCommand)
    case notice(StoreNotice)
    case report(StoreReport)
    /// For this store when it is sent to the scheduler, and from this store when the scheduler passes it on.
    case relayed(SessionID, TransferMessage)

    private enum Kind: UInt8 {
        case keep = 1, free, serve, close, requested, stored, dropped, report, relayed
    }

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader) throws(WireError) {
        let raw = try body.uint8("kind of store message")
        guard let kind = Kind(rawValue: raw) else { throw WireError("unknown store message \(raw)") }
        switch kind {
        case .keep:
            let id = try body.objectID()
            self = .command(.keep(SizedObject(id, bytes: try body.objectSize())))
        case .free: self = .command(.free(try body.objectID()))
        case .serve:
            let (number, id) = (try body.uint64("transfer"), try body.objectID())
            let receiver = SessionID(try body.uint64("receiver"))
            let isShared = try body.uint8("shared") != 0
            self = .command(
                .serve(Transfer(number: number, object: id, receiver: receiver, isShared: isShared)))
        case .close: self = .command(.close(transfer: try body.uint64("transfer")))
        case .requested: self = .notice(.requested(try body.objectID()))
        case .stored:
            let id = try body.objectID()
            self = .notice(.stored(id, isKept: try body.uint8("kept") != 0))
        case .dropped: self = .notice(.dropped(try body.objectID()))
        case .report: self = .report(try StoreReport(decoding: &body))
        case .relayed:
            let peer = SessionID(try body.uint64("peer"))
            self = .relayed(peer, try TransferMessage(decoding: &body))
        }
    }

    package func encode(into writer: inout ByteWriter) {
        func begin(_ kind: Kind, _ object: ObjectID? = nil) {
            writer.uint8(kind.rawValue)
            if let object { writer.objectID(object) }
        }
        switch self {
        case .command(.keep(let object)):
            begin(.keep, object.id)
            writer.uint64(UInt64(object.bytes))
        case .command(.free(let id)): begin(.free, id)
        case .command(.serve(let transfer)):
            begin(.serve)
            writer.uint64(transfer.number)
            writer.objectID(transfer.object)
            writer.uint64(transfer.receiver.rawValue)
            writer.uint8(transfer.isShared ? 1 : 0)
        case .command(.close(let number)):
            begin(.close)
            writer.uint64(number)
        case .notice(.requested(let id)): begin(.requested, id)
        case .notice(.stored(let id, let isKept)):
            begin(.stored, id)
            writer.uint8(isKept ? 1 : 0)
        case .notice(.dropped(let id)): begin(.dropped, id)
        case .report(let report):
            begin(.report)
            report.encode(into: &writer)
        case .relayed(let peer, let message):
            begin(.relayed)
            writer.uint64(peer.rawValue)
            message.encode(into: &writer)
        }
    }
}

/// The figures of one store, for listings. Sizes are in bytes.
package struct StoreReport: Hashable, Sendable {
    /// Includes the room that is reserved for results and for objects on their way.
    package var memoryBytes = 0
    package var memoryMax = 0
    package var spilledBytes = 0
    package var spillMax = 0
    package var objects = 0
    /// Attempts and transfers that wait for room.
    package var waiting = 0
    package var transfers = 0
    /// What the disk has to write or read, if attempts or transfers have waited for it for some time.
    package var awaitedDiskBytes = 0
    /// Totals since the start. `relayedBytes` were received through the scheduler, because there was no
    /// direct connection.
    package var receivedBytes = 0
    package var sentBytes = 0
    package var relayedBytes = 0
    /// Why the store cannot make room; empty if it can.
    package var trouble = ""

    package init() {}

    /// The numbers, by their names on the wire.
    package static var figures: [(name: String, figure: WritableKeyPath<StoreReport, Int>)] {
        [
            ("memory_bytes", \.memoryBytes), ("memory_max", \.memoryMax), ("spilled_bytes", \.spilledBytes),
            ("spill_max", \.spillMax), ("objects", \.objects), ("waiting", \.waiting),
            ("transfers", \.transfers), ("received_bytes", \.receivedBytes), ("sent_bytes", \.sentBytes),
            ("relayed_bytes", \.relayedBytes), ("awaited_disk_bytes", \.awaitedDiskBytes),
        ]
    }

    @_lifetime(body: copy body)
    fileprivate init(decoding body: inout ByteReader) throws(WireError) {
        let count = try body.uint32("number of fields")
        let fields = try body.fields(count: count)
        for (name, figure) in Self.figures {
            self[keyPath: figure] = Int(clamping: fields[name]?.unsigned ?? 0)
        }
        trouble = fields["trouble"]?.string ?? ""
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        let fields = Self.figures.map { Field($0.name, .unsigned(UInt64(self[keyPath: $0.figure]))) }
        writer.uint32(UInt32(fields.count + 1))
        writer.fields(fields + [Field("trouble", .string(trouble))])
    }
}

extension ByteReader {
    @_lifetime(self: copy self)
    mutating func objectID() throws(WireError) -> ObjectID {
        let task = try taskID()
        return ObjectID(task: task, number: try uint32("number of an object"))
    }

    @_lifetime(self: copy self)
    mutating func objectSize() throws(WireError) -> Int {
        let (size, limit) = (try uint64("object size"), Limits.messageBytesMax)
        guard size <= limit else { throw WireError("an object of \(size) bytes, at most \(limit)") }
        return Int(size)
    }

    @_lifetime(self: copy self)
    mutating func count(upTo limit: Int, _ what: StaticString) throws(WireError) -> Int {
        let count = Int(try uint32(what))
        guard count <= limit else { throw WireError("\(count) \(what), at most \(limit)") }
        return count
    }
}

extension ByteWriter {
    mutating func objectID(_ id: ObjectID) {
        taskID(id.task)
        uint32(id.number)
    }

    /// Writes a payload of the form `stored`.
    package mutating func stored(_ reference: StoredReference) {
        let count = reference.digest == nil ? StoredReference.bytes : StoredReference.bytesWithDigest
        payloadHeader(reference.codec, .stored, count: count)
        objectID(reference.object.id)
        uint32(UInt32(reference.attachments))
        uint64(UInt64(reference.object.bytes))
        if let digest = reference.digest { uint64(digest) }
    }
}
