// The records through which every service is used; see docs/internals/services.md. They have no attachments,
// so a service can keep and store their bytes as they are.

package import TaskModel

/// The bytes of a message, a function or its arguments, which a service keeps without reading them.
package struct EncodedValue: Hashable, Sendable {
    package var codec: Codec
    package var bytes: [UInt8]

    package init(_ codec: Codec, _ bytes: [UInt8]) {
        self.codec = codec
        self.bytes = bytes
    }
}

/// A request to a service. It is open until a reply without `hasMore`.
package struct ServiceCall: Hashable, Sendable {
    package static let namesAttempt: UInt8 = 1

    /// Ascending within a session.
    package var request: UInt64
    /// The highest request of which the caller has received a reply.
    package var answered: UInt64 = 0
    /// For a stream: how many items have arrived over earlier links, and how many may be sent in all.
    package var received: UInt64 = 0
    package var limit: UInt64 = 0
    /// What the call acquires is given up when this attempt ends.
    package var attempt: AttemptID?
    package var service: String
    package var verb: String
    package var name: String
    package var arguments: NeutralValue
    package var values: [EncodedValue]

    package init(
        request: UInt64, service: String, verb: String, name: String = "", arguments: NeutralValue = .null,
        values: [EncodedValue] = []
    ) {
        self.request = request
        self.service = service
        self.verb = verb
        self.name = name
        self.arguments = arguments
        self.values = values
    }

    package var flags: UInt8 { attempt == nil ? 0 : Self.namesAttempt }

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader, flags: UInt8) throws(WireError) {
        (request, answered) = (try body.uint64("request"), try body.uint64("answered request"))
        (received, limit) = (try body.uint64("received items"), try body.uint64("limit of items"))
        let serviceBytes = Int(try body.uint8("length of the service"))
        let verbBytes = Int(try body.uint8("length of the verb"))
        let nameBytes = Int(try body.uint16("length of the name"))
        if flags & Self.namesAttempt != 0 { attempt = try body.attempt() }
        service = try body.string(serviceBytes, "service")
        verb = try body.string(verbBytes, "verb")
        name = try body.string(nameBytes, "name")
        arguments = try body.sizedNeutral()
        values = try body.encodedValues()
    }

    /// The caller has checked that the texts fit the fields of their lengths.
    package func encode(into writer: inout ByteWriter) throws(NeutralError) {
        writer.packed((request, answered, received, limit))
        writer.packed((UInt8(service.utf8.count), UInt8(verb.utf8.count), UInt16(name.utf8.count)))
        if let attempt { writer.attempt(attempt) }
        writer.text(service)
        writer.text(verb)
        writer.text(name)
        try writer.sizedNeutral(arguments)
        for value in values { writer.inlinePayload(value.codec, value.bytes) }
    }
}

/// An answer to a call, or some items of a stream.
package struct ServiceReply: Hashable, Sendable {
    package static let hasMoreFlag: UInt8 = 1
    package static let isErrorFlag: UInt8 = 2

    package var request: UInt64
    package var hasMore = false
    /// The value is then a map of the texts `code` and `message`.
    package var isError = false
    /// How much of the caller's credit this reply uses.
    package var items: UInt64 = 0
    package var value: NeutralValue
    package var values: [EncodedValue]

    package init(request: UInt64, value: NeutralValue = .null, values: [EncodedValue] = []) {
        self.request = request
        self.value = value
        self.values = values
    }

    package var flags: UInt8 { (hasMore ? Self.hasMoreFlag : 0) | (isError ? Self.isErrorFlag : 0) }

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader, flags: UInt8) throws(WireError) {
        (hasMore, isError) = (flags & Self.hasMoreFlag != 0, flags & Self.isErrorFlag != 0)
        (request, items) = (try body.uint64("request"), try body.uint64("items"))
        value = try body.sizedNeutral()
        values = try body.encodedValues()
    }

    package func encode(into writer: inout ByteWriter) throws(NeutralError) {
        writer.packed((request, items))
        try writer.sizedNeutral(value)
        for value in values { writer.inlinePayload(value.codec, value.bytes) }
    }
}

/// Gives a stream more credit, or cancels any open call.
package struct ServiceDemand: Hashable, Sendable, BitwiseCopyable {
    package var request: UInt64
    /// How many items have arrived, and how many may be sent in all. A limit of 0 cancels the call.
    package var received: UInt64
    package var limit: UInt64

    package init(request: UInt64, received: UInt64, limit: UInt64) {
        self.request = request
        self.received = received
        self.limit = limit
    }

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader) throws(WireError) {
        request = try body.uint64("request")
        (received, limit) = (try body.uint64("received items"), try body.uint64("limit of items"))
    }

    package func encode(into writer: inout ByteWriter) { writer.packed((request, received, limit)) }
}

/// What a service and its part in a worker tell each other. Only they can read the bytes.
package struct ServiceMessage: Hashable, Sendable {
    package let service: String
    package let bytes: [UInt8]

    package init(service: String, _ bytes: [UInt8]) {
        self.service = service
        self.bytes = bytes
    }

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader) throws(WireError) {
        service = try body.string(Int(try body.uint8("length of the service")), "service")
        bytes = try body.numbers(body.remaining, as: UInt8.self)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.uint8(UInt8(service.utf8.count))
        writer.text(service)
        writer.raw(bytes)
    }
}

extension ByteReader {
    /// Reads a u32 length and a neutral value. The length 0 stands for null.
    @_lifetime(self: copy self)
    package mutating func sizedNeutral() throws(WireError) -> NeutralValue {
        let range = try range(Int(try uint32("length of a neutral value")), "neutral value")
        if range.isEmpty { return .null }
        do throws(NeutralError) {
            return try NeutralValue(decoding: bytes.extracting(range))
        } catch {
            throw WireError("a malformed neutral value: \(error)")
        }
    }

    /// Reads inline payloads up to the end.
    @_lifetime(self: copy self)
    package mutating func encodedValues() throws(WireError) -> [EncodedValue] {
        var values: [EncodedValue] = []
        while remaining > 0 {
            let payload = try payload()
            guard payload.form == .inline, payload.buffers == 0 else {
                throw WireError("a value for a service is not inline")
            }
            values.append(EncodedValue(payload.codec, bytes.copied(payload.inline)))
        }
        return values
    }
}

extension ByteWriter {
    package mutating func sizedNeutral(_ value: NeutralValue) throws(NeutralError) {
        if case .null = value { return uint32(0) }
        let encoded = try value.encoded()
        uint32(UInt32(encoded.count))
        raw(encoded)
    }
}
