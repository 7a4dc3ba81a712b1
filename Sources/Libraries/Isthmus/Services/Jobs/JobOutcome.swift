import FoundationEssentials
import TaskModel
import Wire

/// The outcome that the cluster has kept of a job.
struct JobOutcome {
    private let outcome: ReceivedOutcome
    private let entry: TaskEntry
    /// The out-of-band buffers of a pickled value.
    private var buffers: [Data] = []

    private static let unpickling = TaskFunction.python(
        source: "import pickle\ndef unpickle(data, buffers): return pickle.loads(data, buffers=buffers)",
        name: "unpickle")

    /// - Parameter record: the body of an `outcome` record, and then its attachments.
    init(_ record: [EncodedValue], function: String) throws(IsthmusError) {
        let body = record[0].bytes
        let head: OutcomeHead
        let views: [OutcomePartView]
        do throws(WireError) {
            (head, views) = try NeutralBuffer.array(body).withBytes { (bytes: RawSpan) throws(WireError) in
                var reader = ByteReader(bytes)
                let head = try OutcomeHead(decoding: &reader)
                var views: [OutcomePartView] = []
                for _ in 0..<head.parts { views.append(try reader.outcomePart()) }
                return (head, views)
            }
        } catch {
            throw .connection("the outcome of a job cannot be read: \(error)")
        }
        var (rest, parts) = (record.dropFirst(), [ReceivedOutcome.Part]())
        for view in views {
            var own = rest.prefix(view.payload.attachments)
            rest = rest.dropFirst(own.count)
            let attached = view.payload.form == .attached ? own.popFirst()?.bytes : nil
            let bytes = view.payload.form == .inline ? Array(body[view.payload.inline]) : attached ?? []
            parts.append(
                ReceivedOutcome.Part(kind: view.kind, codec: view.payload.codec, bytes: .array(bytes)))
            if view.kind == .value { buffers = own.map { Data($0.bytes) } }
        }
        outcome = ReceivedOutcome(
            head: head, backend: "", detail: String(decoding: body[head.detail], as: UTF8.self), parts: parts,
            isLeft: false)
        // As for an attached task, only the outcome tells the language.
        entry = TaskEntry(
            id: head.attempt.task, CheckedCall(attachedTo: .python(function)))
    }

    /// Its value as an argument of a function of this kind.
    func argument(for reader: ExecutorKind) throws -> NeutralValue {
        do { return try outcome.argument(for: reader, of: entry) } catch { throw error.restored }
    }

    /// A Python worker converts a value that is pickled.
    func value<Value: Decodable & Sendable>(as type: Value.Type, _ client: Client) async throws -> Value {
        client.lease.session.forwarder.showWarning(of: outcome)
        guard outcome.head.status == .value,
            let pickle = outcome.parts.first(where: { $0.kind == .value && $0.codec == .pickle })
        else {
            do { return try outcome.value(as: type, of: entry) } catch { throw error.restored }
        }
        do {
            return try await client.submit(Self.unpickling, pickle.bytes.data, buffers, as: type).value
        } catch let error as IsthmusError {
            throw outcome.unreadable(
                "The value is pickled, and no Python worker has converted it (\(error))", type, entry)
        }
    }
}
