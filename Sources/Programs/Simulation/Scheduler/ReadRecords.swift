// Translates what the scheduler writes back into the records of the simulation.

import TaskModel
import Wire
import ZeroMQ

/// The records of one frame, or a single one.
struct ReadRecords {
    /// The number of the built-in function that converts values.
    private static let conversion = UInt32.max

    private let world: World
    private let payloads: Payloads
    private let attachments: [MessagePart]
    private(set) var records: [Record] = []

    /// - count: how many records the bytes contain.
    init(
        _ bytes: RawSpan, at start: Int, count: Int, _ attachments: [MessagePart], _ payloads: Payloads,
        _ world: World
    ) throws(WireError) {
        self.world = world
        self.payloads = payloads
        self.attachments = attachments
        var reader = ByteReader(bytes, at: start)
        var before = 0
        for _ in 0..<count {
            let record = try reader.record(attachmentsBefore: before)
            before += record.attachments
            try read(record, bytes)
        }
    }

    private mutating func read(_ record: Wire.Record, _ bytes: RawSpan) throws(WireError) {
        if let type = RecordType.ToClient(record.type), type != .serviceMessage {
            return try read(type, record, bytes)
        }
        guard let type = RecordType.OfScheduler(record.type) else {
            throw WireError("a scheduler does not send records of type \(record.type)")
        }
        try read(type, record, bytes)
    }

    private mutating func read(
        _ type: RecordType.ToClient, _ record: Wire.Record, _ bytes: RawSpan
    ) throws(WireError) {
        var body = ByteReader(body: record, of: bytes)
        switch type {
        case .accepted: records.append(.accepted(upTo: try body.uint64("accepted")))
        case .outcome: records.append(.outcome(try outcome(&body, record, bytes)))
        case .backends: records.append(.backends(try body.backendNames()))
        case .started: records += try body.attempts().map { .started($0) }
        case .function: records.append(.function(try definition(&body)))
        case .runInside:
            let worker = SessionID(try body.uint64("worker"))
            records.append(.runInside(try assignment(&body, record, bytes), on: worker))
        case .transfer, .memoryReport, .batchReport, .reply, .suspended, .directOffer, .serviceMessage:
            throw WireError("no client here asks for \(type)")
        }
    }

    private mutating func read(
        _ type: RecordType.OfScheduler, _ record: Wire.Record, _ bytes: RawSpan
    ) throws(WireError) {
        var body = ByteReader(body: record, of: bytes)
        switch type {
        case .retract: records += try body.attempts().map { .retract($0) }
        case .stop: records += try body.attempts().map { .stop($0) }
        case .freeSlot: records += try body.attempts().map { .freeSlot($0) }
        case .function: records.append(.function(try definition(&body)))
        case .workerSetup: records.append(.workerSetup(try definition(&body)))
        case .forgetWorkerFunction: records.append(.forgetFunction(try definition(&body)))
        case .forgetSession: records.append(.forgetSession(SessionID(try body.uint64("session"))))
        case .drain: records.append(.drain)
        case .forgetValues: records.append(.forgetValues(try body.taskIDs()))
        case .value:
            let sent = try SentValue(decoding: &body)
            guard let token = try token(sent.payload, record.firstAttachment, bytes) else {
                throw WireError("a value is sent that is none")
            }
            let size = byteCount(sent.payload, record.firstAttachment)
            records.append(.value(sent.task, token, bytes: UInt32(size)))
        case .assign: records.append(.assign(try assignment(&body, record, bytes)))
        // These workers keep no outcomes for another scheduler.
        case .recorded: return
        case .store, .disown, .serviceMessage, .directAttempt:
            throw WireError("no worker here has a use for \(type)")
        }
    }

    @_lifetime(body: copy body)
    private func definition(_ body: inout ByteReader) throws(WireError) -> Definition {
        let session = SessionID(try body.uint64("session"))
        let number = try body.uint32("function")
        return Definition(
            session: session, number: number == Self.conversion ? Workload.conversionFunction : number)
    }

    // MARK: Outcomes

    @_lifetime(body: copy body)
    private func outcome(
        _ body: inout ByteReader, _ record: Wire.Record, _ bytes: RawSpan
    ) throws(WireError) -> Outcome {
        let head = try OutcomeHead(decoding: &body)
        var (value, cause): (Token?, TaskID?) = (nil, nil)
        var attachment = record.firstAttachment
        for _ in 0..<head.parts {
            let part = try body.outcomePart()
            switch part.kind {
            case .value: value = try token(part.payload, attachment, bytes)
            case .exceptionSummary: cause = try Self.cause(bytes.copied(part.payload.inline))
            case .standardOutput, .standardError, .log, .traceback: break
            }
            attachment += part.payload.attachments
        }
        return Outcome(
            attempt: head.attempt, status: head.status, reason: head.reason, value: value, cause: cause,
            choice: head.choice, estimate: head.estimatedMicroseconds,
            isLeft: record.flags & Wire.Record.valueIsLeft != 0)
    }

    /// The first task that failed, from the summary of an outcome.
    private static func cause(_ summary: [UInt8]) throws(WireError) -> TaskID? {
        do throws(NeutralError) {
            return try NeutralValue(decoding: summary)["task"]?.string.flatMap { TaskID($0) }
        } catch {
            throw WireError("the summary of an exception is no neutral value: \(error)")
        }
    }

    // MARK: Attempts

    @_lifetime(body: copy body)
    private func assignment(
        _ body: inout ByteReader, _ record: Wire.Record, _ bytes: RawSpan
    ) throws(WireError) -> Assignment {
        let head = try Wire.Assignment(decoding: &body, flags: record.flags)
        let isConversion = head.function == Self.conversion
        let arguments = try body.payload()
        var attachment = record.firstAttachment + arguments.attachments
        var inputs: [Assignment.Input] = []
        for position in 0..<head.dependencies {
            let payload = try body.payload()
            inputs.append(try input(payload, at: position, of: head, attachment, bytes))
            attachment += payload.attachments
        }
        var spec = TaskSpec()
        if isConversion {
            guard let source = inputs.first?.task else { throw WireError("a conversion has no input") }
            payloads.note(head.attempt.task, converts: source)
            spec.codec = .neutral
            spec.valueBytes = world.auditor.task(source)?.spec.valueBytes ?? 0
        } else {
            guard let found = payloads.spec(try number(arguments, bytes)) else {
                throw WireError("the arguments of \(head.attempt.task) are not those of a task")
            }
            spec = found
        }
        spec.function = isConversion ? Workload.conversionFunction : head.function
        return Assignment(
            attempt: head.attempt, spec: spec, isConversion: isConversion, inputs: inputs, rank: head.rank,
            devices: head.devices, isCounted: head.isCounted, predecessor: head.predecessor?.attempt,
            mayGather: record.flags & Wire.Record.mayGather != 0)
    }

    private func input(
        _ payload: PayloadView, at position: Int, of head: Wire.Assignment, _ attachment: Int,
        _ bytes: RawSpan
    ) throws(WireError) -> Assignment.Input {
        switch payload.form {
        case .nothing:
            guard let predecessor = head.predecessor, predecessor.dependency == position else {
                throw WireError("\(head.attempt.task) is assigned without the value of a dependency")
            }
            return Assignment.Input(task: predecessor.attempt.task, value: .handedOn)
        case .reference:
            var reader = ByteReader(bytes, at: payload.inlineStart)
            let task = try ObjectReference(decoding: &reader).task
            // Only the worker knows the value.
            return Assignment.Input(task: payloads.source(of: task), value: .handedOn, reference: task)
        case .inline, .attached, .stored:
            guard let token = try token(payload, attachment, bytes), let task = payloads.producer(of: token)
            else { throw WireError("\(head.attempt.task) is assigned with a value that nobody made") }
            return Assignment.Input(task: task, value: token)
        }
    }

    // MARK: Payloads

    private func number(_ payload: PayloadView, _ bytes: RawSpan) throws(WireError) -> UInt64 {
        var reader = ByteReader(bytes, at: payload.inlineStart)
        return try reader.uint64("number")
    }

    /// The token in a value; nil if there is no value.
    private func token(
        _ payload: PayloadView, _ attachment: Int, _ bytes: RawSpan
    ) throws(WireError) -> Token? {
        switch payload.form {
        case .nothing, .reference, .stored: return nil
        case .inline: return Token(bits: try number(payload, bytes))
        case .attached:
            return try attachments[attachment].message.withBytes { bytes throws(WireError) in
                var reader = ByteReader(bytes)
                return Token(bits: try reader.uint64("token"))
            }
        }
    }

    private func byteCount(_ payload: PayloadView, _ attachment: Int) -> Int {
        attachments[attachment..<(attachment + payload.attachments)].reduce(payload.inlineCount) {
            $0 + $1.message.count
        }
    }
}
