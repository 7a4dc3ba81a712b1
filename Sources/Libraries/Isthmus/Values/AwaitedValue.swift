import Posix
import TaskModel
import Wire

/// The value of a job or a step among the arguments of a call. The call waits for it, and passes it on
/// without decoding it, so that a Python function gets the very object that another one has returned.
final class AwaitedValue: Sendable {
    typealias Reading = @Sendable (_ reader: ExecutorKind) async throws -> NeutralValue

    /// Stands for the value in the fingerprint of a step. It is the same in each attempt of a job.
    let name: String
    let client: Client
    let read: Reading

    init(_ name: String, of client: Client, read: @escaping Reading) {
        self.name = name
        self.client = client
        self.read = read
    }

    func placeholder(among dependencies: NeutralDependencies) -> NeutralValue {
        let place = TaskID(session: SessionID(0), sequence: randomUInt64() >> 1)
        return .dependency(dependencies.index(of: place, owner: self))
    }

    /// Makes it a value of the cluster, on which a task can depend.
    nonisolated(nonsending) func put(for reader: ExecutorKind) async throws -> TaskHandle {
        let encoding = try NeutralEncoding(payload: try await read(reader))
        return try await client.lease.session.submit(
            .putting, TaskOptions(), encoding, dependencies: [], isValue: true, lease: client.lease)
    }

    /// What `Encodable` asks of a handle that only a call can encode.
    static func refusal(of handle: some Any, _ name: String, in encoder: any Encoder) -> EncodingError {
        let text = "\(name) can be an argument of a call, not part of other encoded data"
        return .invalidValue(handle, .init(codingPath: encoder.codingPath, debugDescription: text))
    }
}

extension TaskFunction {
    static let putting = TaskFunction.python("isthmus_bridge.tasks.calls:put")
}

extension ReceivedOutcome {
    /// Its value as an argument of a function. Throws the error of the task if there is none.
    func argument(for reader: ExecutorKind, of entry: TaskEntry) throws(IsthmusError) -> NeutralValue {
        guard reader == .python, head.status == .value, share == nil,
            let part = parts.first(where: { $0.kind == .value }),
            let value = NeutralValue(pythonResult: part.bytes, part.codec)
        else { return try neutralValue(of: entry) }
        return value
    }
}

extension NeutralValue {
    /// The same value, in which each part for which `replacement` gives something is replaced by that.
    func replacing(_ replacement: (NeutralValue) -> NeutralValue?) -> NeutralValue {
        if let other = replacement(self) { return other }
        if case .array(let elements) = self { return .array(elements.map { $0.replacing(replacement) }) }
        guard case .map(let pairs) = self else { return self }
        return .map(pairs.map { NeutralPair($0.key.replacing(replacement), $0.value.replacing(replacement)) })
    }

    /// The same value with these values in the places of its dependencies.
    func filled(with values: [NeutralValue]) -> NeutralValue {
        replacing { if case .dependency(let index) = $0 { values[Int(index)] } else { nil } }
    }
}
