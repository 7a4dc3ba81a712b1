import TaskModel
import Testing
import Wire

/// The records of object stores. The vectors are from store_vectors.py.
extension RecordTests {
    struct TransferValue: Decodable, Sendable {
        let kind: String
        let permit: [UInt64]
        let part, offset: Int?
        let transfer: UInt64?
        let object: AttemptValue?
        let codec, address: String?
        let inline: Bool?
        let chunkPort: UInt16?
        let chunkKey: [UInt8]?
        let sizes: [Int]?

        var message: TransferMessage {
            let permit = Permit(high: self.permit[0], low: self.permit[1])
            if let part, let offset {
                let chunk = ChunkAddress(permit: permit, part: part, offset: offset)
                return kind == "read" ? .read(chunk) : .chunk(chunk)
            }
            let layout = ObjectLayout(
                codec: Codec.allCases.first { "\($0)" == codec }!, isMainInline: inline!, sizes: sizes!)
            return .offer(
                TransferOffer(
                    transfer: transfer!, object: object!.object, permit: permit, layout: layout,
                    address: address == "" ? nil : address,
                    sealed: chunkPort.map { SealedOffer(port: $0, key: chunkKey!) }))
        }
    }

    struct StoreValue: Decodable, Sendable {
        let kind: String
        let object: AttemptValue?
        let size: Int?
        let transfer, peer: UInt64?
        let shared, kept: Bool?
        let fields: [FieldValue]?
        let message: TransferValue?

        var storeMessage: StoreMessage {
            switch kind {
            case "keep": .command(.keep(SizedObject(object!.object, bytes: size!)))
            case "free": .command(.free(object!.object))
            case "serve":
                .command(
                    .serve(
                        Transfer(
                            number: transfer!, object: object!.object, receiver: SessionID(peer!),
                            isShared: shared!)))
            case "close": .command(.close(transfer: transfer!))
            case "requested": .notice(.requested(object!.object))
            case "stored": .notice(.stored(object!.object, isKept: kept!))
            case "dropped": .notice(.dropped(object!.object))
            case "report": .report(report)
            default: .relayed(SessionID(peer!), message!.message)
            }
        }

        private var report: StoreReport {
            func field(_ name: String) -> Field { fields!.first { $0.field.name == name }!.field }
            func number(_ name: String) -> Int { Int(field(name).unsigned!) }
            var report = StoreReport()
            (report.memoryBytes, report.memoryMax) = (number("memory_bytes"), number("memory_max"))
            (report.spilledBytes, report.spillMax) = (number("spilled_bytes"), number("spill_max"))
            (report.objects, report.waiting) = (number("objects"), number("waiting"))
            (report.transfers, report.relayedBytes) = (number("transfers"), number("relayed_bytes"))
            (report.receivedBytes, report.sentBytes) = (number("received_bytes"), number("sent_bytes"))
            report.awaitedDiskBytes = number("awaited_disk_bytes")
            report.trouble = field("trouble").string!
            return report
        }
    }

    @Test func `Messages of stores`() throws {
        try check("store", .store) { (value: StoreValue, writer) in
            value.storeMessage.encode(into: &writer)
        } reading: { value, bytes, record in
            var body = ByteReader(body: record, of: bytes)
            try expectEqual(StoreMessage(decoding: &body), value.storeMessage)
            return body.remaining
        }
    }

    @Test func `Malformed messages of stores are refused`() throws {
        let cases = try MalformedCase.all("store")
        #expect(!cases.isEmpty)
        for malformed in cases {
            let written = try RoundTrip.store.rewritten([UInt8](hex: malformed.hex))
            #expect(written == nil, "\(malformed.name)")
        }
    }

    @Test func `References to objects`() throws {
        for vector in try Vector<PayloadValue>.all("stored") {
            let expected = try #require(vector.value.stored)
            var writer = ByteWriter()
            writer.stored(expected)
            #expect(writer.bytes.hex == vector.hex, "\(vector.name)")
            try withSpan(vector.bytes) { bytes in
                var reader = ByteReader(bytes)
                let view = try reader.payload()
                try expectEqual(view.attachments, 0)
                try expectEqual(StoredReference(view, in: bytes), expected)
            }
            expectNoHarm(vector.bytes, vector.name) { bytes in
                var reader = ByteReader(bytes)
                let view = try reader.payload()
                if view.form == .stored { _ = try StoredReference(view, in: bytes) }
            }
        }
    }

    struct ClientTransferValue: Decodable, Sendable {
        let kind: String
        let number, sequence: UInt64?
        let part, length, offset: Int?
        let sizes: [Int]?
        let port: UInt16?
        let text: String?

        var transfer: ClientTransfer {
            switch kind {
            case "offer": .offer(sequence!, sizes: sizes!)
            case "chunk": .chunk(chunk)
            case "received": .received(number: number!)
            case "read": .read(chunk)
            case "ticket":
                .ticket(
                    ChunkTicket(
                        .fetch, number: number!, sequence: sequence!, host: text!, port: port!,
                        key: Array(0..<32)))
            case "ticket ended": .ticketEnded(number: number!, bytes: length!, failure: text!)
            default: .ended(sequence!)
            }
        }

        private var chunk: ClientTransfer.Chunk {
            .init(number: number!, sequence: sequence!, part: part!, range: offset!..<offset! + length!)
        }
    }

    @Test func `Transfers of clients`() throws {
        try check("transfer", .transfer) { (value: ClientTransferValue, writer) in
            value.transfer.encode(into: &writer)
        } reading: { value, bytes, record in
            var body = ByteReader(body: record, of: bytes)
            try expectEqual(ClientTransfer(decoding: &body), value.transfer)
            return body.remaining
        }
    }

    struct MemoryValue: Decodable, Sendable {
        let request: UInt64
        let stores: PayloadValue?
    }

    @Test(arguments: [RecordType.memory, .memoryReport])
    func `Requests for the figures of stores, and their answers`(type: RecordType) throws {
        try check("\(type)", type) { (value: MemoryValue, writer) in
            writer.uint64(value.request)
            value.stores?.write(&writer)
        } reading: { value, bytes, record in
            var body = ByteReader(body: record, of: bytes)
            try expectEqual(body.uint64("request"), value.request)
            if let stores = value.stores {
                let view = try body.payload()
                try expectMatch(stores, view, bytes)
            }
            return body.remaining
        }
    }
}
