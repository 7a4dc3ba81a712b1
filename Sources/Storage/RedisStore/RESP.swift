// Replies in version 2 of the Redis serialization protocol (RESP). Each begins with a line that ends in CRLF:
//
//     +text    -error    :number    $length, then the bytes and CRLF    *count, then the elements
//
// The parser takes bytes as they arrive and keeps unfinished arrays on a stack. It allocates memory only for
// bytes that it has received. This file imports nothing, so that the fuzzer can compile it alone.

/// One reply of Redis.
package enum Reply: Equatable, Sendable {
    case status(String)
    case error(String)
    case integer(Int64)
    case bytes([UInt8])
    case array([Reply])
    case null
}

/// The bytes are not RESP, or they exceed a limit. The connection cannot be used any more.
package struct RESPError: Error, Equatable, CustomStringConvertible {
    package let description: String
}

/// Turns a stream of bytes into replies.
package struct RESPParser {
    /// The longest lines are error messages of a few hundred bytes.
    package static let lineBytesMax = 4096
    /// Three times the largest reply that a script of the store gives.
    package static let replyBytesMax = 16 << 20
    /// Values in one reply, at any depth. The store reads about a thousand at once.
    package static let valuesMax = 4096
    /// The reply of XREAD has five levels. A limit keeps the release of a reply from overflowing the stack.
    package static let depthMax = 5

    private var buffer: [UInt8] = []
    private var start = 0
    private var unfinished: [(count: Int, elements: [Reply])] = []
    private var replyBytes = 0
    private var values = 0

    package init() {}

    package mutating func feed(_ bytes: [UInt8]) {
        buffer.removeFirst(start)
        start = 0
        buffer.append(contentsOf: bytes)
    }

    /// The next reply; nil until all its bytes have been fed.
    package mutating func next() throws(RESPError) -> Reply? {
        while let end = try lineEnd() {
            let value: Reply
            switch buffer[start] {
            case UInt8(ascii: "+"): value = .status(text(before: end))
            case UInt8(ascii: "-"): value = .error(text(before: end))
            case UInt8(ascii: ":"): value = .integer(try number(before: end))
            case UInt8(ascii: "$"):
                guard let count = try length(before: end, atMost: Self.replyBytesMax - replyBytes) else {
                    value = .null
                    break
                }
                guard let bytes = try string(at: end + 2, count: count) else { return nil }
                if let reply = close(with: .bytes(bytes)) { return reply }
                continue
            case UInt8(ascii: "*"):
                let count = try length(before: end, atMost: Self.valuesMax)
                guard let count, count > 0 else {
                    value = count == nil ? .null : .array([])
                    break
                }
                guard unfinished.count < Self.depthMax else { throw Self.refusal("arrays nested too deeply") }
                try advance(to: end + 2)
                unfinished.append((count, []))
                continue
            default: throw Self.refusal("a value of the unknown type \(buffer[start])")
            }
            try advance(to: end + 2)
            if let reply = close(with: value) { return reply }
        }
        return nil
    }

    /// Adds a value to the innermost array. Returns the reply if that has finished it.
    private mutating func close(with value: Reply) -> Reply? {
        var value = value
        while let last = unfinished.indices.last {
            unfinished[last].elements.append(value)
            guard unfinished[last].elements.count == unfinished[last].count else { return nil }
            value = .array(unfinished.removeLast().elements)
        }
        (replyBytes, values) = (0, 0)
        return value
    }

    private mutating func advance(to position: Int) throws(RESPError) {
        replyBytes += position - start
        values += 1
        start = position
        guard replyBytes <= Self.replyBytesMax, values <= Self.valuesMax else {
            throw Self.refusal("a reply that is too large")
        }
    }

    private mutating func string(at position: Int, count: Int) throws(RESPError) -> [UInt8]? {
        let end = position + count
        guard buffer.count >= end + 2 else { return nil }
        guard buffer[end] == 13, buffer[end + 1] == 10 else { throw Self.refusal("a string without its end") }
        try advance(to: end + 2)
        return Array(buffer[position..<end])
    }

    /// The position of the CR that ends the first line.
    private func lineEnd() throws(RESPError) -> Int? {
        var end = start
        while end < buffer.count, buffer[end] != 13 {
            end += 1
            guard end - start <= Self.lineBytesMax else { throw Self.refusal("a line that is too long") }
        }
        guard end + 1 < buffer.count else { return nil }
        guard end > start, buffer[end + 1] == 10 else { throw Self.refusal("a malformed line") }
        return end
    }

    private func text(before end: Int) -> String { String(decoding: buffer[start + 1..<end], as: UTF8.self) }

    private func number(before end: Int) throws(RESPError) -> Int64 {
        guard let number = Int64(text(before: end)) else { throw Self.refusal("a malformed number") }
        return number
    }

    /// Nil for the length -1, which means null.
    private func length(before end: Int, atMost limit: Int) throws(RESPError) -> Int? {
        let length = try number(before: end)
        guard length >= -1, length <= limit else { throw Self.refusal("the length \(length)") }
        return length == -1 ? nil : Int(length)
    }

    private static func refusal(_ what: String) -> RESPError { RESPError(description: what) }
}
