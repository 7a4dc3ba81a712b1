import TaskModel

/// What a client asks about batches. The answer is a `batchReport` with the same number.
package struct BatchRequest: Hashable, Sendable {
    package enum Verb: UInt8, Sendable {
        /// All batches, without the numbers of their tasks. The name is empty.
        case list = 1
        /// The batch of this name, with the numbers of its tasks.
        case describe = 2
        /// Stops the tasks of this batch and drops its results.
        case forget = 3
    }

    package let number: UInt64
    package let verb: Verb
    package let name: String

    package init(number: UInt64, _ verb: Verb, name: String = "") {
        self.number = number
        self.verb = verb
        self.name = name
    }

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader) throws(WireError) {
        number = try body.uint64("request")
        let raw = try body.uint8("verb")
        guard let verb = Verb(rawValue: raw) else { throw WireError("unknown verb \(raw) for batches") }
        self.verb = verb
        guard body.remaining <= Limits.fieldValueBytesMax else { throw WireError("a name is too long") }
        name = try body.string(body.remaining, "name")
    }

    package func encode(into writer: inout ByteWriter) {
        writer.uint64(number)
        writer.uint8(verb.rawValue)
        writer.text(name)
    }
}
