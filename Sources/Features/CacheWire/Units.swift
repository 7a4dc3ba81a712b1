// Messages travel in a stream of *units*. Each has a header of 8 bytes: its kind in the highest byte, and its
// length in the others. The large values of a message are the units before it.

import CacheCore
package import Posix
package import TaskModel
import Wire

extension Limits {
    /// A value from this size on is kept in shared memory. Each takes a descriptor and a mapping.
    package static let cacheLargeBytesMin = 1 << 20
    /// Each step of a relayed request or reply has at most so many bytes.
    package static let cacheRelayStepBytes = 4 << 20
}

private enum UnitKind: UInt8 {
    case message, value
    /// No bytes follow: the value's segment is passed with the header.
    case segment

    static let headerBytes = 8

    func header(length: Int) -> [UInt8] {
        (0..<7).map { UInt8(truncatingIfNeeded: length >> (8 * $0)) } + [rawValue]
    }
}

extension OpaqueBytes {
    /// In shared memory, unless the system refuses.
    package convenience init(_ bytes: [UInt8]) {
        let segment = try? Segment(copying: unsafe bytes.span.bytes)
        self.init(count: bytes.count, storage: segment.map { $0 as any Sendable } ?? bytes)
    }

    package func withBytes<Result>(_ body: (RawSpan) throws -> Result) rethrows -> Result {
        if let segment = storage as? Segment { return try segment.mapping.withBytes(body) }
        let bytes = storage as? [UInt8] ?? []
        return try body(unsafe bytes.span.bytes)
    }
}

/// Units that wait to be sent.
package struct UnitQueue {
    private enum Part {
        case bytes([UInt8])
        /// With its header, which depends on how it is sent.
        case value(OpaqueBytes)
        case content(OpaqueBytes)
    }

    /// The first one is last.
    private var front: [Part] = []
    private var back: [Part] = []
    private var tail: [UInt8] = []
    /// How much of the first part has been sent.
    private var offset = 0
    /// The bytes of the messages that wait, without their large values.
    package private(set) var backlog = 0

    package init() {}

    package var isEmpty: Bool { front.isEmpty && back.isEmpty && tail.isEmpty }

    package mutating func append(_ message: EncodedMessage) {
        if !message.large.isEmpty {
            closeTail()
            back += message.large.map(Part.value)
        }
        tail += UnitKind.message.header(length: message.bytes.count)
        tail += message.bytes
        backlog += message.bytes.count
    }

    /// The next bytes of the stream.
    package mutating func take(atMost limit: Int) -> [UInt8] {
        var taken: [UInt8] = []
        while taken.count < limit, let part = first() {
            let room = limit - taken.count
            switch part {
            case .value(let value): expand(value)
            case .bytes(let bytes):
                let count = min(room, bytes.count - offset)
                taken += bytes[offset..<offset + count]
                advance(count, of: bytes.count)
            case .content(let value):
                let range = offset..<min(offset + room, value.count)
                taken += value.withBytes { $0.copied(range) }
                advance(range.count, of: value.count)
            }
        }
        return taken
    }

    /// Writes as much as a Unix socket takes. Returns whether it took anything.
    @discardableResult package mutating func write(to socket: borrowing FileDescriptor) throws -> Bool {
        var hasProgressed = false
        while let part = first() {
            let (result, total): (Transferred, Int)
            switch part {
            case .value(let value):
                let header = UnitKind.segment.header(length: value.count)
                guard let passed = (value.storage as? Segment)?.send(with: header, into: socket) else {
                    expand(value)
                    continue
                }
                (result, total) = (passed, header.count)
            case .bytes(let bytes): (result, total) = (try socket.write(bytes, from: offset), bytes.count)
            case .content(let value):
                let rest = offset..<value.count
                (result, total) = (try value.withBytes { try socket.write($0.extracting(rest)) }, value.count)
            }
            guard case .bytes(let count) = result else { break }
            advance(count, of: total)
            hasProgressed = true
        }
        return hasProgressed
    }

    private mutating func closeTail() {
        if !tail.isEmpty { back.append(.bytes(tail)) }
        tail = []
    }

    private mutating func first() -> Part? {
        if front.isEmpty {
            closeTail()
            while let part = back.popLast() { front.append(part) }
            backlog = 0
        }
        return front.last
    }

    private mutating func expand(_ value: OpaqueBytes) {
        front.removeLast()
        front += [.content(value), .bytes(UnitKind.value.header(length: value.count))]
    }

    private mutating func advance(_ count: Int, of total: Int) {
        offset += count
        guard offset == total else { return }
        front.removeLast()
        offset = 0
    }
}

/// The stream cannot be read, or there is no memory for a value.
package struct UnitFault: Error {}

/// Assembles messages from a stream, however it is cut.
package struct UnitReader {
    package var segments = ReceivedSegments()
    private var header: [UInt8] = []
    /// The unit whose header is complete, and how much of it has arrived.
    private var unit: (kind: UnitKind, length: Int)?
    private var filled = 0
    private var bytes: [UInt8] = []
    private var writer: SegmentWriter?
    private var large: [OpaqueBytes] = []

    package init() {}

    /// Whether a part of a message has arrived.
    package var isInsideMessage: Bool { unit != nil || !large.isEmpty }

    package mutating func read(_ input: ArraySlice<UInt8>, into messages: inout [EncodedMessage]) throws {
        var input = input
        while !input.isEmpty {
            guard let (kind, length) = unit else {
                let wanted = UnitKind.headerBytes - header.count
                header += input.prefix(wanted)
                input = input.dropFirst(wanted)
                if header.count == UnitKind.headerBytes { try begin() }
                continue
            }
            let part = input.prefix(length - filled)
            if let writer { try writer.write(unsafe part.span.bytes, at: filled) } else { bytes += part }
            (input, filled) = (input.dropFirst(part.count), filled + part.count)
            guard filled == length else { continue }
            if kind == .message {
                messages.append(EncodedMessage(bytes, large: large))
                large = []
            } else {
                large.append(
                    OpaqueBytes(count: length, storage: try writer?.seal() as (any Sendable)? ?? bytes))
            }
            (unit, filled, bytes, writer) = (nil, 0, [], nil)
        }
    }

    private mutating func begin() throws {
        let length = header.dropLast().reversed().reduce(0) { $0 << 8 | Int($1) }
        guard let kind = UnitKind(rawValue: header[7]), (1...Limits.cacheValueBytesMax).contains(length)
        else {
            throw UnitFault()
        }
        header.removeAll(keepingCapacity: true)
        guard kind == .segment else {
            unit = (kind, length)
            return writer = kind == .value ? try? SegmentWriter(count: length, spares: nil) : nil
        }
        guard let segment = segments.take(count: length) else { throw UnitFault() }
        large.append(OpaqueBytes(count: length, storage: segment))
    }
}
