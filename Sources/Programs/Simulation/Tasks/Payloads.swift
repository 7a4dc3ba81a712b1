import ObjectStore
import TaskModel
import Wire
import ZeroMQ

/// The values of the workload of tasks. The cluster passes them on without reading them, so a token at their
/// start is enough to know them again.
final class Payloads {
    private static let tokenBytes = 8
    /// Larger values travel as attachments.
    private static let inlineBytesMax = 4 << 10

    private unowned let world: World
    private var producers: [Token: TaskID] = [:]
    /// The tasks whose values were converted, by the conversion.
    private var sources: [TaskID: TaskID] = [:]
    /// Meaningless bytes that give a value its size. All values of a size share them.
    private var fillers: [Int: MessagePart] = [:]

    init(_ world: World) { self.world = world }

    /// The value that this attempt returns.
    func value(of assignment: Assignment) -> StoredValue {
        let token = assignment.isConversion ? assignment.inputs[0].value : Token(of: assignment.attempt)
        if !assignment.isConversion { producers[token] = assignment.attempt.task }
        let (codec, rest) = (assignment.spec.codec, max(0, Int(assignment.spec.valueBytes) - Self.tokenBytes))
        guard rest > Self.inlineBytesMax else {
            return StoredValue(
                codec: codec, inline: token.bits.bytes + repeatElement(0, count: rest), attachments: [])
        }
        let filler = fillers[rest] ?? Self.filler(bytes: rest)
        fillers[rest] = filler
        return StoredValue(
            codec: codec, inline: nil, attachments: [MessagePart(Message(copying: token.bits.bytes)), filler])
    }

    /// Workers would otherwise copy a large one to shared memory again and again.
    private static func filler(bytes: Int) -> MessagePart {
        let part = MessagePart(Message(sharing: [UInt8](repeating: 0, count: bytes)))
        var value = StoredValue(codec: .raw, inline: nil, attachments: [part])
        for _ in 0..<Limits.segmentUsesMin { _ = value.use() }
        return value.attachments[0]
    }

    func assignment(_ attempt: Attempt, holder: SessionID? = nil) throws -> Assignment {
        let (head, id) = (attempt.head, attempt.id.task)
        let inputs = try attempt.payloads.dropFirst().enumerated().map { try input($1, at: $0, of: head) }
        guard let source = attempt.isConversion ? inputs.first?.task : id,
            let task = world.task(source) as? SubmittedTask,
            attempt.isConversion || attempt.payloads[0].value?.number == task.payload.number
        else { throw WireError("the arguments of \(id) are not those of its task") }
        var spec = task.spec
        if attempt.isConversion {
            sources[id] = source
            spec = TaskSpec(codec: .neutral, duration: .microseconds(150), valueBytes: spec.valueBytes)
            if task.spec.isOpaque { spec.behaviour = .notSerializable }
        }
        spec.function = head.function
        return Assignment(
            attempt: head.attempt, spec: spec, isConversion: attempt.isConversion, inputs: inputs,
            devices: head.devices,
            predecessor: head.predecessor?.attempt, mayGather: attempt.flags & Record.mayGather != 0,
            holder: holder)
    }

    private func input(_ payload: Payload, at position: Int, of head: Wire.Assignment) throws
        -> Assignment.Input
    {
        switch payload {
        case .nothing:
            guard let predecessor = head.predecessor, predecessor.dependency == position else {
                throw WireError("\(head.attempt.task) is assigned without the value of a dependency")
            }
            return Assignment.Input(task: predecessor.attempt.task, value: .handedOn)
        case .held(let task):
            // Only the worker knows the value.
            return Assignment.Input(task: sources[task] ?? task, value: .handedOn, reference: task)
        case .value, .object:
            guard let token = payload.value?.number.map(Token.init), let task = producers[token] else {
                throw WireError("\(head.attempt.task) is assigned with a value that nobody made")
            }
            return Assignment.Input(task: task, value: token)
        }
    }
}
