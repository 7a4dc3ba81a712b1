import TaskModel

/// The body of a `transfer` record, with which a large value crosses the TCP link of a client in chunks. The
/// scheduler sets the pace in both directions, and the client only answers.
package enum ClientTransfer: Hashable, Sendable {
    /// The value of this task follows. It has parts of these sizes.
    case offer(UInt64, sizes: [Int])
    /// The bytes are its attachment. A client answers it with `received`.
    case chunk(Chunk)
    case received(number: UInt64)
    /// Asks the client for a `chunk`.
    case read(Chunk)
    /// The client can drop what it keeps for the transfer of this task.
    case ended(UInt64)
    case ticket(ChunkTicket)
    /// The client's answer to a ticket, with the bytes that it has fetched. `failure` is empty after a
    /// success.
    case ticketEnded(number: UInt64, bytes: Int, failure: String)

    /// Some bytes of one part of a task's arguments or value.
    package struct Chunk: Hashable, Sendable, BitwiseCopyable {
        /// Counts the chunks of a session in one direction, from 1.
        package let number: UInt64
        package let sequence: UInt64
        package let part: Int
        package let offset: Int
        package let count: Int

        package init(number: UInt64, sequence: UInt64, part: Int, range: Range<Int>) {
            self.number = number
            self.sequence = sequence
            self.part = part
            offset = range.lowerBound
            count = range.count
        }

        package var range: Range<Int> { offset..<offset + count }
    }

    private enum Kind: UInt8 {
        case offer = 1, chunk, received, read, ended
        case ticket = 7, ticketEnded
    }

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader) throws(WireError) {
        let raw = try body.uint8("kind of transfer")
        switch Kind(rawValue: raw) {
        case .offer:
            let sequence = try body.uint64("sequence")
            self = .offer(sequence, sizes: try body.partSizes())
        case .chunk: self = .chunk(try body.chunk())
        case .received: self = .received(number: try body.uint64("number of a chunk"))
        case .read: self = .read(try body.chunk())
        case .ended: self = .ended(try body.uint64("sequence"))
        case .ticket: self = .ticket(try ChunkTicket(decoding: &body))
        case .ticketEnded:
            let (number, bytes) = (try body.uint64("ticket"), try body.objectSize())
            self = .ticketEnded(number: number, bytes: bytes, failure: try body.shortText("failure"))
        case nil: throw WireError("unknown kind of transfer \(raw)")
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .offer(let sequence, let sizes):
            writer.uint8(Kind.offer.rawValue)
            writer.uint64(sequence)
            writer.partSizes(sizes)
        case .chunk(let chunk):
            writer.uint8(Kind.chunk.rawValue)
            writer.chunk(chunk)
        case .received(let number):
            writer.uint8(Kind.received.rawValue)
            writer.uint64(number)
        case .read(let chunk):
            writer.uint8(Kind.read.rawValue)
            writer.chunk(chunk)
        case .ended(let sequence):
            writer.uint8(Kind.ended.rawValue)
            writer.uint64(sequence)
        case .ticket(let ticket):
            writer.uint8(Kind.ticket.rawValue)
            ticket.encode(into: &writer)
        case .ticketEnded(let number, let bytes, let failure):
            writer.uint8(Kind.ticketEnded.rawValue)
            writer.uint64(number)
            writer.uint64(UInt64(bytes))
            writer.shortText(failure)
        }
    }
}

/// Lets a client use the chunk port of a store for the rest of one value.
package struct ChunkTicket: Hashable, Sendable {
    package enum Purpose: UInt8, Sendable {
        /// The client only finds out whether it reaches the port.
        case probe = 1
        case fetch, send
    }

    package let purpose: Purpose
    /// The number of the transfer at the port.
    package let number: UInt64
    /// The task whose value or arguments travel; 0 in a probe.
    package let sequence: UInt64
    /// Numeric, or empty for the host at which the client has reached the scheduler.
    package let host: String
    package let port: UInt16
    package let key: [UInt8]

    package init(
        _ purpose: Purpose, number: UInt64, sequence: UInt64, host: String, port: UInt16, key: [UInt8]
    ) {
        (self.purpose, self.number, self.sequence) = (purpose, number, sequence)
        (self.host, self.port, self.key) = (host, port, key)
    }

    @_lifetime(body: copy body)
    fileprivate init(decoding body: inout ByteReader) throws(WireError) {
        let raw = try body.uint8("purpose of a ticket")
        guard let purpose = Purpose(rawValue: raw) else {
            throw WireError("unknown purpose of a ticket \(raw)")
        }
        self.purpose = purpose
        number = try body.uint64("ticket")
        sequence = try body.uint64("sequence")
        key = try body.transferKey()
        port = try body.uint16("chunk port")
        host = try body.shortText("host")
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.uint8(purpose.rawValue)
        writer.uint64(number)
        writer.uint64(sequence)
        writer.raw(key)
        writer.uint16(port)
        writer.shortText(host)
    }
}

extension ByteReader {
    /// Reads the sizes of a main part and its buffers.
    @_lifetime(self: copy self)
    package mutating func partSizes() throws(WireError) -> [Int] {
        let parts = try count(upTo: Limits.attachmentsPerRecordMax + 1, "parts of a value")
        guard parts > 0 else { throw WireError("a value without a main part") }
        var sizes: [Int] = []
        for _ in 0..<parts { sizes.append(try objectSize()) }
        return sizes
    }

    @_lifetime(self: copy self)
    fileprivate mutating func chunk() throws(WireError) -> ClientTransfer.Chunk {
        let (number, sequence) = (try uint64("number of a chunk"), try uint64("sequence"))
        let part = try count(upTo: Limits.attachmentsPerRecordMax, "parts before a chunk")
        let bytes = try count(upTo: Limits.pieceBytesMax, "bytes in a chunk")
        let offset = try objectSize()
        return ClientTransfer.Chunk(
            number: number, sequence: sequence, part: part, range: offset..<offset + bytes)
    }
}

extension ByteWriter {
    package mutating func partSizes(_ sizes: [Int]) {
        uint32(UInt32(sizes.count))
        for size in sizes { uint64(UInt64(size)) }
    }

    fileprivate mutating func chunk(_ chunk: ClientTransfer.Chunk) {
        uint64(chunk.number)
        uint64(chunk.sequence)
        uint32(UInt32(chunk.part))
        uint32(UInt32(chunk.count))
        uint64(UInt64(chunk.offset))
    }
}
