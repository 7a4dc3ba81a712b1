import TaskModel

/// Why the form of a type cannot be found out.
struct UnknownForm: Error {
    let reason: String

    init(_ reason: String) { self.reason = reason }
}

/// A decoder that answers each request of one `init(from:)` with a sample, and notes what was asked for.
final class Probe: Decoder {
    struct Read {
        /// Nil for the value of a single value container.
        let key: String?
        let type: any Any.Type
    }

    let codingPath: [any CodingKey] = []
    let userInfo: [CodingUserInfoKey: Any] = [:]
    private(set) var reads: [Read] = []
    /// The coding keys of the type, as far as they can be listed; nil without a keyed container.
    private(set) var keys: Set<String>?
    /// The keys whose values may be nil.
    fileprivate(set) var nullable: Set<String?> = []
    /// The keys whose presence was asked for.
    fileprivate(set) var tested: Set<String> = []
    /// What the type did that a list of fields cannot express.
    fileprivate(set) var obstacle: String?
    fileprivate let choice: Int
    private let failing: Int?
    private let samples: Samples

    /// - Parameters:
    ///   - choice: which key is present, for a type that asks. That is the case of an enum.
    ///   - failing: the number of a read that fails, from 0.
    init(_ samples: Samples, choice: Int = 0, failing: Int? = nil) {
        (self.samples, self.choice, self.failing) = (samples, choice, failing)
    }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
        keys = (keys ?? []).union((plainCases(of: type) ?? []).map(\.stringValue))
        return KeyedDecodingContainer(KeyedProbe(probe: self))
    }

    func unkeyedContainer() -> any UnkeyedDecodingContainer {
        obstacle = obstacle ?? "it decodes itself from a list"
        return UnkeyedProbe(probe: self)
    }

    func singleValueContainer() -> any SingleValueDecodingContainer { UnkeyedProbe(probe: self) }

    fileprivate func read<Value: Decodable>(_ type: Value.Type, _ key: String?) throws -> Value {
        reads.append(Read(key: key, type: type))
        if reads.count - 1 == failing {
            throw DecodingError.typeMismatch(type, .init(codingPath: [], debugDescription: "another type"))
        }
        do {
            return try samples.sample(of: type)
        } catch {
            let reason = "no sample of its \(type) can be made: \(error.reason)"
            obstacle = obstacle ?? reason
            throw UnknownForm(reason)
        }
    }

    fileprivate func nested() -> Probe {
        obstacle = obstacle ?? "it decodes nested containers"
        return Probe(samples)
    }
}

private struct KeyedProbe<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let probe: Probe
    var codingPath: [any CodingKey] { [] }

    var allKeys: [Key] {
        probe.obstacle = "its keys depend on its value"
        return Array((plainCases(of: Key.self) ?? []).dropFirst(probe.choice).prefix(1))
    }

    func contains(_ key: Key) -> Bool {
        probe.tested.insert(key.stringValue)
        return true
    }

    func decodeNil(forKey key: Key) -> Bool {
        probe.nullable.insert(key.stringValue)
        return false
    }

    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        try probe.read(type, key.stringValue)
    }

    /// The answer is nil, which ends the recursion of a type that contains itself.
    func decodeIfPresent<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value? {
        probe.nullable.insert(key.stringValue)
        return try probe.read(Value?.self, key.stringValue)
    }

    func nestedContainer<Nested: CodingKey>(
        keyedBy type: Nested.Type, forKey key: Key
    ) -> KeyedDecodingContainer<Nested> {
        probe.nested().container(keyedBy: type)
    }

    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedDecodingContainer {
        probe.nested().unkeyedContainer()
    }

    func superDecoder() -> any Decoder { probe.nested() }
    func superDecoder(forKey key: Key) -> any Decoder { probe.nested() }
}

/// A single value, or a list that seems empty to a loop and still answers a fixed number of reads.
private struct UnkeyedProbe: SingleValueDecodingContainer, UnkeyedDecodingContainer {
    let probe: Probe
    var codingPath: [any CodingKey] { [] }
    var count: Int? { nil }
    var isAtEnd: Bool { true }
    var currentIndex: Int { probe.reads.count }

    func decodeNil() -> Bool {
        probe.nullable.insert(nil)
        return false
    }

    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        guard probe.reads.count < Limits.probedElementsMax else { throw UnknownForm("it reads without end") }
        return try probe.read(type, nil)
    }

    func decode(_ type: Int128.Type) throws -> Int128 { try probe.read(type, nil) }
    func decode(_ type: UInt128.Type) throws -> UInt128 { try probe.read(type, nil) }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type) -> KeyedDecodingContainer<Nested> {
        probe.nested().container(keyedBy: type)
    }

    func nestedUnkeyedContainer() -> any UnkeyedDecodingContainer { probe.nested().unkeyedContainer() }
    func superDecoder() -> any Decoder { probe.nested() }
}
