import TaskModel
import Wire

/// Converts between the values of a queue or a topic and their payloads.
struct MessageCoding<Value: Codable & Sendable>: Sendable {
    private let reading = NeutralReading<Value>()
    private let writing = NeutralWriting<Value>()
    /// Whether records keep their origins. Those are pickles, so only the cluster's own broker has them,
    /// which refuses them from writers that may not run code.
    private let hasOrigins: Bool

    init(hasOrigins: Bool = false) { self.hasOrigins = hasOrigins }

    func encode(_ value: Value, after envelope: [UInt8] = []) throws -> EncodedValue {
        let encoding = try writing.encodeWhole(value, as: "the message", hasOrigins: hasOrigins)
        let count = envelope.count + encoding.count
        guard count <= Limits.serviceValueBytesMax else {
            throw ServiceError(
                .tooLarge,
                "the message has \(count) bytes, at most \(Limits.serviceValueBytesMax) are "
                    + "allowed: store the data elsewhere, and send where to find it")
        }
        return EncodedValue(.neutral, encoding.joined(after: envelope))
    }

    /// Encodes all values before any is sent, and divides them into the payloads of calls.
    func batches(_ values: some Sequence<Value>, after envelope: [UInt8] = []) throws -> [[EncodedValue]] {
        var batches: [[EncodedValue]] = []
        var bytes = 0
        for value in values {
            let encoded = try encode(value, after: envelope)
            bytes += encoded.bytes.count
            let count = batches.last?.count ?? .max
            if count >= Limits.messagesPerCallMax || bytes > Limits.messageBytesPerCallMax {
                batches.append([])
                bytes = encoded.bytes.count
            }
            batches[batches.count - 1].append(encoded)
        }
        return batches
    }

    /// Decodes a message of a queue, which may have a context.
    func open(_ payload: EncodedValue) throws(NeutralError) -> (value: Value, envelope: Envelope?) {
        let payload = try payload.withoutPickle()
        guard payload.codec == .neutral,
            let (envelope, value) = try Envelope.open(.array(payload.bytes), hasOrigins: hasOrigins)
        else {
            return (try decode(payload), nil)
        }
        return (try reading.read(value), envelope)
    }

    func decode(_ payload: EncodedValue) throws(NeutralError) -> Value {
        guard payload.codec != .raw else { return try reading.read(.bytes(payload.bytes)) }
        let bytes = try payload.withoutPickle().bytes
        return try reading.read(
            hasOrigins ? NeutralValue(viewing: .array(bytes)) : NeutralValue(decoding: bytes))
    }
}

extension NeutralWriting {
    /// Encodes a value that a service keeps, and that so cannot refer to tasks.
    func encodeWhole(_ value: T, as what: String, hasOrigins: Bool) throws -> NeutralEncoding {
        var dependencies: NeutralDependencies?
        func collect() -> NeutralDependencies {
            let made = NeutralDependencies(forSwift: hasOrigins)
            dependencies = made
            return made
        }
        let encoding: NeutralEncoding
        do throws(NeutralError) {
            encoding = try NeutralEncoding(write(value, dependencies: collect()))
        } catch {
            let path = error.path.isEmpty ? what : "\(what), \(error.path)"
            throw IsthmusError.argumentNotEncodable(path: path, problem: error.problem)
        }
        guard dependencies?.tasks.isEmpty ?? true else {
            throw IsthmusError.argumentNotEncodable(
                path: what, problem: "it contains a task or a Python object: await its value and send that")
        }
        return encoding
    }
}
