// The fields of the cache's messages; see docs/internals/cache.md. All numbers are little-endian.

import CacheCore
package import TaskModel
import Wire

/// The bytes of a message, and the large values that it refers to, in order.
package struct EncodedMessage: Sendable {
    package var bytes: [UInt8]
    package var large: [OpaqueBytes]

    package init(_ bytes: [UInt8], large: [OpaqueBytes] = []) {
        self.bytes = bytes
        self.large = large
    }
}

/// In place of the length of a value: it is the next large one.
private let largeMark = UInt32.max

package struct MessageWriter {
    private var writer = ByteWriter(capacity: 160)
    private var large: [OpaqueBytes] = []

    package init(kind: UInt8) { writer.uint8(kind) }

    package var message: EncodedMessage { EncodedMessage(writer.bytes, large: large) }

    package mutating func byte(_ value: UInt8) { writer.uint8(value) }
    package mutating func number(_ value: UInt64) { writer.uint64(value) }
    package mutating func rest(_ bytes: [UInt8]) { writer.raw(bytes) }

    mutating func flag(_ value: Bool) { byte(value ? 1 : 0) }
    mutating func count(_ value: some BinaryInteger) { writer.uint32(UInt32(clamping: value)) }
    mutating func signed(_ value: some SignedInteger) { number(UInt64(bitPattern: Int64(value))) }
    mutating func time(_ value: Instant) { signed(value.nanoseconds) }
    mutating func time(_ value: Interval) { signed(value.nanoseconds) }
    mutating func key(_ key: CacheKey) { sized(key.bytes) }
    mutating func text(_ text: String) { sized(Array(text.utf8)) }

    private mutating func sized(_ bytes: [UInt8]) {
        count(bytes.count)
        rest(bytes)
    }

    mutating func list<Element>(_ elements: [Element], _ write: (inout MessageWriter, Element) -> Void) {
        count(elements.count)
        for element in elements { write(&self, element) }
    }

    mutating func stamp(_ stamp: Stamp) {
        number(stamp.time)
        number(stamp.writer)
    }

    /// Keys and values, as clients have them.
    mutating func items(_ items: [Item]) { list(items) { $0.item($1) } }

    mutating func stampedItems(_ items: [Item]) {
        list(items) { writer, item in
            writer.item(item)
            writer.stamp(item.stamp)
            writer.time(item.expiry)
        }
    }

    private mutating func item(_ item: Item) {
        key(item.key)
        switch item.value {
        case nil: count(0)
        case .small(let bytes): sized(bytes)
        case .large(let bytes):
            count(largeMark)
            large.append(bytes)
        }
    }
}

/// After the first fault, it reads zeros. Ask `isValid` at the end.
package struct MessageReader {
    private let bytes: [UInt8]
    private var large: ArraySlice<OpaqueBytes>
    private var offset = 0
    private var hasFailed = false

    package init(_ message: EncodedMessage) {
        bytes = message.bytes
        large = message.large[...]
    }

    /// Whether the message was well-formed, and has been read to its end.
    package var isValid: Bool { !hasFailed && offset == bytes.count && large.isEmpty }

    package mutating func byte() -> UInt8 { UInt8(integer(bytes: 1)) }
    package mutating func number() -> UInt64 { integer(bytes: 8) }
    package mutating func rest() -> [UInt8] { Array(take(bytes.count - offset)) }

    mutating func flag() -> Bool { byte() != 0 }
    mutating func count() -> Int { Int(integer(bytes: 4)) }
    mutating func signed() -> Int64 { Int64(bitPattern: number()) }
    mutating func instant() -> Instant { Instant(nanoseconds: signed()) }
    mutating func key() -> CacheKey { CacheKey(Array(take(count()))) }
    mutating func text() -> String { String(decoding: take(count()), as: UTF8.self) }
    mutating func stamp() -> Stamp { Stamp(time: number(), writer: number()) }

    /// A size or a duration.
    mutating func size() -> Int { Int(require(signed(), or: 0) { $0 >= 0 }) }
    mutating func interval() -> Interval { Interval(nanoseconds: Int64(size())) }

    mutating func require<Value>(_ value: Value?, or other: Value, _ holds: (Value) -> Bool = { _ in true })
        -> Value
    {
        if let value, holds(value) { return value }
        hasFailed = true
        return other
    }

    mutating func list<Element>(_ read: (inout MessageReader) -> Element) -> [Element] {
        var (left, elements) = (count(), [Element]())
        while left > 0, !hasFailed {
            elements.append(read(&self))
            left -= 1
        }
        return elements
    }

    mutating func items() -> [Item] { list { $0.item() } }

    mutating func stampedItems() -> [Item] {
        list { reader in
            var item = reader.item()
            (item.stamp, item.expiry) = (reader.stamp(), reader.instant())
            return item
        }
    }

    private mutating func item() -> Item {
        let (key, length) = (key(), count())
        if length == largeMark {
            let value = large.popFirst().map(CacheValue.large)
            return Item(key, require(value, or: .small([])))
        }
        return Item(key, length == 0 ? nil : .small(Array(take(length))))
    }

    private mutating func integer(bytes count: Int) -> UInt64 {
        guard count <= bytes.count - offset, !hasFailed else { return require(nil, or: 0) }
        var value: UInt64 = 0
        for index in 0..<count { value |= UInt64(bytes[offset + index]) << (8 * index) }
        offset += count
        return value
    }

    private mutating func take(_ count: Int) -> ArraySlice<UInt8> {
        guard count <= bytes.count - offset, !hasFailed else { return require(nil, or: []) }
        offset += count
        return bytes[(offset - count)..<offset]
    }
}
