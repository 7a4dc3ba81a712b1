import Services
import TaskModel
import Wire

/// A program, or a task that uses the client of its executor.
struct ServiceUser {
    let client: ServiceClient
    var attempt: WatchedAttempt?

    /// Whether it can still do something.
    var isAlive: Bool { !client.hasLeft && attempt?.isRunning != false }

    /// - Parameter acquires: whether the call names the attempt.
    @discardableResult func call(
        _ service: String, _ verb: String, _ name: String,
        _ arguments: KeyValuePairs<String, NeutralValue> = [:],
        values: [EncodedValue] = [], limit: Int = 0, acquires: Bool = false,
        onReply: @escaping (SimulatedCall, ServiceReply) -> Void = { _, _ in }
    ) -> SimulatedCall {
        var record = ServiceCall(
            request: 0, service: service, verb: verb, name: name, arguments: NeutralValue(pairs: arguments),
            values: values)
        (record.limit, record.attempt) = (UInt64(limit), acquires ? attempt?.id : nil)
        let call = SimulatedCall(
            record, ServiceUser(client: client, attempt: acquires ? attempt : nil), onReply)
        client.begin(call)
        return call
    }
}

final class SimulatedCall: CustomStringConvertible {
    var record: ServiceCall
    /// Who owns what it acquires.
    let owner: ServiceUser
    let onReply: (SimulatedCall, ServiceReply) -> Void
    var (isOpen, isCancelled) = (true, false)
    /// Whether it names an attempt of a job, which may be over or cancelled when it arrives.
    var mayBeOutdated = false
    /// How often its client had been given up when it was last sent.
    var losses = 0

    init(
        _ record: ServiceCall, _ owner: ServiceUser,
        _ onReply: @escaping (SimulatedCall, ServiceReply) -> Void
    ) {
        self.record = record
        self.owner = owner
        self.onReply = onReply
    }

    /// Whether a reply can still come.
    var isAwaited: Bool { isOpen && !owner.client.hasLeft }

    func cancel() { owner.client.cancel(self) }

    var description: String {
        "call \(owner.client.session)#\(record.request) (\(record.verb) \(record.name)"
            + (record.attempt.map { " by \($0))" } ?? ")")
    }
}

/// What a call has acquired. It stays with its owner until that gives it up or ends.
struct Possession {
    let owner: ServiceUser
    let losses: Int

    init(_ call: SimulatedCall) { (owner, losses) = (call.owner, call.losses) }
}

extension ServiceReply {
    var failure: ServiceFailure.Code? {
        isError ? value["code"]?.string.flatMap(ServiceFailure.Code.init) ?? .invalid : nil
    }
}

extension TaskID {
    /// From the numbers of a change.
    init(session: Int64, sequence: Int64) {
        self.init(session: SessionID(UInt64(bitPattern: session)), sequence: UInt64(sequence))
    }
}

extension NeutralValue {
    var number: Int64 { if case .int(let number) = self { number } else { 0 } }
    var elements: [NeutralValue] { if case .array(let elements) = self { elements } else { [] } }

    /// For the story.
    var brief: String {
        switch self {
        case .int(let number): "\(number)"
        case .bool(let flag): "\(flag)"
        case .string(let text): text
        case .array(let elements): "[" + elements.map(\.brief).joined(separator: ", ") + "]"
        case .map(let pairs): pairs.map { "\($0.key.brief)=\($0.value.brief)" }.joined(separator: " ")
        case _: kind
        }
    }
}

/// A message is a label of five bytes. As the only argument of a task it has eight, which a worker reads.
extension EncodedValue {
    init(label: UInt64) {
        self.init(.neutral, [0xc4, 5] + (0..<5).map { UInt8(truncatingIfNeeded: label >> (8 * $0)) })
    }

    var label: UInt64 { bytes.count < 7 ? 0 : bytes.number(at: bytes.count - 5, bytes: 5) }

    static func label(ofArgument argument: UInt64) -> UInt64 { argument >> 24 }

    /// The definition and the digest that every stored function has.
    static let function = EncodedValue(.neutral, [0xa1, 0x66])
    static let digest = NeutralValue.bytes(
        [1] + [UInt8](repeating: 0, count: FunctionDefinition.digestBytes - 1))
}
