// The frames of one session of a client or worker, in the form of bytes.
//
// A client of the simulation only says which function and options a task has. Here, they are defined in front
// of their first use, as a real client does it. So a frame is encoded once, in the order of the numbers, and
// the same bytes are used whenever it is sent again.

import SchedulerCore
import TaskModel
import Wire

struct WrittenFrame {
    let records: [UInt8]
    let count: UInt32
    let attachments: [[UInt8]]
    /// What each record stands for; nil for a definition.
    let meanings: [Record?]
}

struct WrittenFrames {
    /// Functions are numbered from here, and those of initializers below.
    private static let firstFunction: UInt32 = 1_000
    /// All functions have this name, which the workers know. It is a neutral string.
    static let functionName = "task"
    private static let functionPayload: [UInt8] = [0xa4] + Array(functionName.utf8)
    private static let digest = [UInt8](repeating: 0, count: FunctionDefinition.digestBytes)

    private struct Function: Hashable {
        let number: UInt32
        let kind: ExecutorKind
    }

    private let session: SessionID
    /// Whether the client forgets a function between two calls in a row, as a loop does that makes a closure
    /// for each. The function keeps its number.
    private let renewsFunctions: Bool
    private var frames: [UInt64: WrittenFrame] = [:]
    private var functions: [Function: UInt32] = [:]
    private var functionsDefined: UInt32 = 0
    private var numbersReused: Set<UInt32> = []
    /// Numbers of forgotten functions that no task uses any more.
    private var numbersFree: [UInt32] = []
    private var options: [[Field]: UInt32] = [:]
    private var latest: (function: Function, sequence: UInt64)?
    /// The last frame before the client broke the protocol; nil if it never did.
    private(set) var lastValid: UInt64?

    // Of the frame that is being written.
    private var writer = ByteWriter()
    private var attachments: [[UInt8]] = []
    private var meanings: [Record?] = []

    init(_ session: SessionID, renewsFunctions: Bool) {
        self.session = session
        self.renewsFunctions = renewsFunctions
    }

    subscript(number: UInt64) -> WrittenFrame? { frames[number] }

    /// Encodes a frame, if it is written for the first time.
    /// - initializers: how many functions its executors have to call first; 0 for a worker.
    /// - functionsInUse: the functions of tasks that may not have ended.
    mutating func write(
        _ number: UInt64, _ records: [Record], initializers: Int, forgetsFunction: Bool,
        functionsInUse: Set<UInt32>, breaksProtocol: Bool, _ payloads: Payloads
    ) {
        if frames[number] != nil { return }
        if number == 1 {
            for place in 0..<initializers { defineInitializer(Workload.initializer + UInt32(place)) }
            repeatDefinitions()
        }
        for record in records { write(record, payloads) }
        if forgetsFunction { forgetFunction(inUse: functionsInUse) }
        if breaksProtocol, lastValid == nil, submitForgotten() { lastValid = number - 1 }
        frames[number] = WrittenFrame(
            records: writer.take(), count: UInt32(meanings.count), attachments: attachments,
            meanings: meanings)
        attachments.removeAll()
        meanings.removeAll()
    }

    /// Begins a record, writes its body and ends it.
    private mutating func record(
        _ type: RecordType, _ meaning: Record?, flags: UInt8 = 0, _ body: (inout ByteWriter) -> Void
    ) {
        let start = writer.beginRecord(type, flags: flags)
        body(&writer)
        writer.endRecord(start)
        meanings.append(meaning)
    }

    // MARK: Clients

    private mutating func write(_ record: Record, _ payloads: Payloads) {
        switch record {
        case .submit(let submission): submit(submission, record, payloads)
        case .cancel(let sequence, let alsoRunning):
            let scope: CancelScope = alsoRunning ? .evenIfRunning : .unlessBegun
            self.record(.cancel, record, flags: scope.flags) { $0.uint64(sequence) }
        case .release(let first, let count):
            self.record(.release, record) { body in
                body.uint32(1)
                body.uint32(0)
                body.uint64(first)
                body.uint64(count)
            }
        case .blocked(let attempt, nil, _): attempts(.blocked, record, [attempt])
        case .blocked(let attempt, let awaited?, let canRunInside):
            let flags = Wire.Record.namesAwaited | (canRunInside ? Wire.Record.canRunInside : 0)
            self.record(.blocked, record, flags: flags) { body in
                body.uint32(1)
                body.uint32(0)
                body.attempt(attempt)
                body.uint64(awaited)
            }
        case .resumed(let attempt): attempts(.blocked, record, flags: Wire.Record.goesOn, [attempt])
        case .finished(let report): finish(report, record, payloads)
        case .workerStarted(let attempt): attempts(.workerStarted, record, [attempt])
        case .returned(let attempt): attempts(.returned, record, [attempt])
        case .draining:
            self.record(.report, record) { body in
                body.uint32(1)
                body.uint32(0)
                body.fields([Field("draining", .flag(true))])
            }
        case .expect(let sequence): self.record(.expect, record) { $0.uint64(sequence) }
        case .want(let sequence): self.record(.want, record) { $0.uint64(sequence) }
        case .skip(let sequence): self.record(.skip, record) { $0.uint64(sequence) }
        case .accepted, .outcome, .started, .backends, .runInside, .function, .workerSetup,
            .forgetFunction, .assign, .retract, .stop, .freeSlot, .forgetSession, .drain, .value,
            .forgetValues:
            preconditionFailure("only a scheduler says this")
        }
    }

    private mutating func attempts(
        _ type: RecordType, _ meaning: Record, flags: UInt8 = 0, _ attempts: [AttemptID]
    ) {
        record(type, meaning, flags: flags) { body in
            body.uint32(UInt32(attempts.count))
            body.uint32(0)
            for attempt in attempts { body.attempt(attempt) }
        }
    }

    private mutating func submit(
        _ submission: Submission, _ meaning: Record, _ payloads: Payloads
    ) {
        let spec = submission.spec
        let function = number(of: Function(number: spec.function, kind: spec.kind))
        if renewsFunctions, meanings.isEmpty,
            latest?.function == Function(number: spec.function, kind: spec.kind)
        {
            record(.forgetFunction, nil) { $0.uint32(function) }
            define(function, spec.kind)
        }
        latest = (Function(number: spec.function, kind: spec.kind), submission.sequence)
        let options = number(of: spec.options)
        let payload = payloads.add(spec)
        let flags =
            (submission.parent == nil ? 0 : 1) | (submission.isRepeated ? Wire.Submission.isRepeated : 0)
        record(.submit, meaning, flags: flags) { body in
            body.submissionHead(
                sequence: submission.sequence, function: function, options: options, kind: spec.kind,
                parent: submission.parent, dependencies: submission.dependencies)
            body.payload(spec.codec, payload)
        }
    }

    private mutating func number(of function: Function) -> UInt32 {
        if let known = functions[function] { return known }
        let number = numbersFree.popLast() ?? Self.firstFunction + functionsDefined
        if number == Self.firstFunction + functionsDefined {
            functionsDefined += 1
        } else {
            numbersReused.insert(number)
        }
        functions[function] = number
        define(number, function.kind)
        return number
    }

    private mutating func define(_ number: UInt32, _ kind: ExecutorKind) {
        record(.defineFunction, nil) { body in
            body.functionHead(function: number, kind: kind, digest: Self.digest)
            body.inlinePayload(.neutral, Self.functionPayload)
        }
    }

    private mutating func number(of options: [Field]) -> UInt32 {
        if options.isEmpty { return 0 }
        if let known = self.options[options] { return known }
        let number = UInt32(self.options.count) + 1
        self.options[options] = number
        define(number, options)
        return number
    }

    private mutating func define(_ number: UInt32, _ options: [Field]) {
        record(.defineOptions, nil) { body in
            body.uint32(number)
            body.uint32(UInt32(options.count))
            body.fields(options)
        }
    }

    private mutating func defineInitializer(_ number: UInt32) {
        define(number, .python)
        record(.setup, nil) { body in
            body.uint32(number)
            body.uint32(0)
            body.payload(.neutral, 0)
        }
    }

    /// The client returns to a restarted scheduler. Its frames are numbered from 1 again.
    mutating func startAgain() {
        frames.removeAll()
        // The stored tasks may refer to the previous functions with these numbers.
        numbersFree.removeAll()
        lastValid = nil
    }

    /// The restarted scheduler may lack what no stored submission has used.
    private mutating func repeatDefinitions() {
        for (function, number) in functions.sorted(by: { $0.value < $1.value }) {
            // The store may have the previous function with this number.
            if numbersReused.contains(number) { record(.forgetFunction, nil) { $0.uint32(number) } }
            define(number, function.kind)
        }
        for (fields, number) in options.sorted(by: { $0.value < $1.value }) { define(number, fields) }
    }

    /// The client needs one of its functions no more. If a later task has it, the client defines it anew.
    private mutating func forgetFunction(inUse: Set<UInt32>) {
        let latest = latest?.function
        let isIdle = latest.map { functions[$0] != nil && !inUse.contains($0.number) } ?? false
        let oldest = functions.min { $0.value < $1.value }?.key
        guard let function = isIdle ? latest : oldest, let number = functions[function] else { return }
        functions[function] = nil
        if !inUse.contains(function.number) { numbersFree.append(number) }
        record(.forgetFunction, nil) { $0.uint32(number) }
    }

    /// The client forgets the function that it used last, and uses it again. Its session must end.
    private mutating func submitForgotten() -> Bool {
        guard let latest, let number = functions.removeValue(forKey: latest.function) else { return false }
        record(.forgetFunction, nil) { $0.uint32(number) }
        record(.submit, nil) { body in
            body.submissionHead(
                sequence: latest.sequence + 1, function: number, options: 0, kind: latest.function.kind,
                parent: nil, dependencies: [])
            body.payload(.neutral, 0)
        }
        return true
    }

    // MARK: Workers

    private mutating func finish(_ report: Report, _ meaning: Record, _ payloads: Payloads) {
        let flags = report.isHeld ? Wire.Record.valueIsHeld : 0
        let hasRaised = report.status == .exception && report.reason == .none
        var head = OutcomeHead(
            attempt: report.attempt, status: report.status, reason: report.reason,
            parts: report.value != nil || hasRaised ? 1 : 0, worker: session)
        head.ranMicroseconds = report.ran.wireMicroseconds
        let start = writer.beginRecord(.workerFinished, flags: flags)
        writer.outcomeHead(head)
        var count = 0
        if let token = report.value {
            payloads.note(token, of: report.attempt.task)
            writer.outcomePartHead(.value)
            count = value(token, report.codec, bytes: Int(report.valueBytes), payloads)
        }
        if hasRaised {
            writer.outcomePartHead(.exceptionSummary)
            writer.inlinePayload(.neutral, RaisedException.summary)
        }
        writer.endRecord(start, attachments: count)
        meanings.append(meaning)
    }

    /// Writes a value of this size. Returns its number of attachments.
    private mutating func value(
        _ token: Token, _ codec: Codec, bytes: Int, _ payloads: Payloads
    ) -> Int {
        let filler = max(0, bytes - Payloads.numberBytes)
        if bytes <= Payloads.inlineBytesMax {
            writer.payloadHeader(codec, .inline, count: Payloads.numberBytes + filler)
            writer.uint64(token.bits)
            writer.raw(payloads.filler(filler))
            return 0
        }
        writer.payloadHeader(codec, .attached, buffers: 1, count: 0)
        var number = ByteWriter()
        number.uint64(token.bits)
        attachments += [number.bytes, payloads.filler(filler)]
        return 2
    }
}

extension TaskSpec {
    /// The options that the scheduler has to know. Time limits of the execution concern only the worker,
    /// which finds them in the spec.
    fileprivate var options: [Field] {
        var fields: [Field] = []
        func add(_ name: String, _ value: UInt32) {
            if value > 0 { fields.append(Field(name, .unsigned(UInt64(value)))) }
        }
        add("retries", UInt32(retries))
        add("backoff_ms", backoff)
        add("backoff_max_ms", backoffMax)
        add("deadline_ms", deadline)
        if let names = retryOn.names { fields.append(Field("retry_on", .string(names))) }
        if !isIdempotent { fields.append(Field("idempotent", .flag(false))) }
        if priority != 0 { fields.append(Field("priority", .signed(Int64(priority)))) }
        if request.isSpread { fields.append(Field("spread", .flag(true))) }
        if request.labels != 0 { fields.append(Field("affinity", .string(labelLines(request.labels)))) }
        if request.avoids != 0 { fields.append(Field("anti_affinity", .string(labelLines(request.avoids)))) }
        return fields + backendOptions + request.amounts.fields(besides: Amounts(cpus: 1))
    }
}

extension Amounts {
    /// The amounts as options of a task or fields of a hello, except those that are the same in `other`.
    func fields(besides other: Amounts) -> [Field] {
        Kind.allCases.filter { self[$0] != other[$0] }.map { kind in
            Field("resource.\(kind)", .unsigned(UInt64(self[kind])))
        }
    }
}

/// The names of labels, from a bit set, one per line.
func labelLines(_ bits: UInt8) -> String {
    (0..<8).filter { bits >> $0 & 1 == 1 }.map { "label=\($0)" }.joined(separator: "\n")
}
