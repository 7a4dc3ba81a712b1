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
        }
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
