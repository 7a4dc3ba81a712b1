// Checks what every decoder guarantees for any input. Either it refuses the bytes with an error of `Wire`,
// or the value can be written, and is then read as the same value. The tests in this folder and the fuzzer
// in Tests/Fuzz use this file.

import TaskModel
import Wire

/// The input has revealed a fault in a decoder or writer.
struct BrokenPromise: Error, CustomStringConvertible {
    let description: String
}

enum RoundTrip: String, CaseIterable, Sendable {
    case handshake
    case frame
    case record
    case neutral
    case column
    /// The body of a `store` record.
    case store

    /// Reads a value from the bytes and writes it again. Returns nil if the bytes are refused.
    func rewritten(_ bytes: [UInt8]) throws(BrokenPromise) -> [UInt8]? {
        guard let once = try rewriteOnce(bytes) else { return nil }
        guard let twice = try rewriteOnce(once) else {
            throw BrokenPromise(description: "what is written is refused: \(once)")
        }
        guard once == twice else {
            throw BrokenPromise(description: "written as \(once), then as \(twice)")
        }
        return once
    }

    private func rewriteOnce(_ bytes: [UInt8]) throws(BrokenPromise) -> [UInt8]? {
        do {
            // Safe: no span outlives the array.
            let span = unsafe bytes.span.bytes
            switch self {
            case .handshake: return try Self.handshake(span)
            case .frame: return try Self.frame(span)
            case .record: return try Self.record(span)
            case .neutral: return try Self.neutral(span)
            case .column: return try Self.column(span)
            case .store: return try Self.store(span)
            }
        } catch let broken as BrokenPromise {
            throw broken
        } catch is WireError {
            return nil
        } catch is NeutralError {
            return nil
        } catch {
            throw BrokenPromise(description: "an error of another type: \(error)")
        }
    }
}

// MARK: Handshakes and frames

extension RoundTrip {
    private static func handshake(_ bytes: RawSpan) throws -> [UInt8] {
        try Handshake(decoding: bytes).encoded()
    }

    private static func frame(_ bytes: RawSpan) throws -> [UInt8] {
        let header = try FrameHeader(decoding: bytes)
        guard !isHandshake(bytes) else { throw BrokenPromise(description: "a frame is also a handshake") }
        var writer = ByteWriter()
        writer.frameHeader(header)
        var reader = ByteReader(bytes, at: FrameHeader.bytes)
        var attachments = 0
        for _ in 0..<header.records {
            let record = try reader.record(attachmentsBefore: attachments)
            guard record.firstAttachment == attachments, record.body.upperBound == reader.offset else {
                throw BrokenPromise(description: "\(record) is not where the reader stands")
            }
            attachments += record.attachments
            try rewrite(record, of: bytes, into: &writer)
        }
        return writer.take()
    }

    private static func record(_ bytes: RawSpan) throws -> [UInt8] {
        var reader = ByteReader(bytes)
        var writer = ByteWriter()
        try rewrite(try reader.record(attachmentsBefore: 0), of: bytes, into: &writer)
        return writer.take()
    }
}

// MARK: Records

extension RoundTrip {
    private static func rewrite(_ record: Record, of frame: RawSpan, into writer: inout ByteWriter) throws {
        let start = writer.beginRecord(record.type, flags: record.flags, attachments: record.attachments)
        var body = ByteReader(body: record, of: frame)
        var again = ByteReader(body: record, of: frame)
        switch record.type {
        case .defineFunction: try definition(&body, frame, &writer)
        case .submit: try submission(&body, record.flags, frame, &writer)
        case .assign: try assignment(&body, record.flags, frame, &writer)
        case .runInside:
            writer.uint64(try body.uint64("worker"))
            try assignment(&body, record.flags, frame, &writer)
        case .outcome, .workerFinished: try outcome(&body, frame, &writer)
        case .started, .workerStarted, .returned, .retract, .stop, .freeSlot, .blocked, .disown:
            let attempts = try body.attempts()
            writer.uint32(UInt32(attempts.count))
            writer.uint32(0)
            for attempt in attempts { writer.attempt(attempt) }
        case .defineOptions:
            writer.uint32(try body.uint32("options"))
            let fields = try body.fields(count: try body.uint32("number of fields"))
            writer.uint32(UInt32(fields.count))
            writer.fields(fields)
        case .report, .greeting, .ready:
            let count = try body.uint32("number of fields")
            try body.skip(4, "zero")
            writer.uint32(count)
            writer.uint32(0)
            writer.fields(try body.fields(count: count))
        case .value:
            let value = try SentValue(decoding: &body)
            writer.taskID(value.task)
            try payload(value.payload, frame, &writer)
        case .forgetValues:
            let tasks = try body.taskIDs()
            writer.uint32(UInt32(tasks.count))
            writer.uint32(0)
            for task in tasks { writer.taskID(task) }
        case .store: try storeMessage(&body, &writer)
        case .transfer: try ClientTransfer(decoding: &body).encode(into: &writer)
        case .batches: try BatchRequest(decoding: &body).encode(into: &writer)
        // A neutral value has several encodings, so these are only read, and copied below.
        case .call: _ = try ServiceCall(decoding: &again, flags: record.flags)
        case .reply: _ = try ServiceReply(decoding: &again, flags: record.flags)
        case .demand: try ServiceDemand(decoding: &body).encode(into: &writer)
        case .serviceMessage: try ServiceMessage(decoding: &body).encode(into: &writer)
        case .holding: try HeldWork(decoding: &body).encode(into: &writer)
        case .memoryReport, .batchReport, .suspended:
            writer.uint64(try body.uint64("request"))
            try payload(try body.payload(), frame, &writer)
        case .accepted, .recorded: writer.uint64(try body.uint64("sequence"))
        case .backends: writer.backendNames(try body.backendNames())
        case .function, .setup, .workerSetup, .forgetFunction, .forgetSession, .forgetWorkerFunction, .cancel,
            .release, .want, .expect, .skip, .drain, .failed, .shutdown, .devices, .forgetSegment, .memory,
            .forgetOptions, .suspend, .directOffer, .directEnd, .directAttempt, .spareLimit:
            break
        }
        // The receivers decide whether further bytes are allowed.
        writer.raw(frame.copied(try body.range(body.remaining, "rest")))
        writer.endRecord(start)
    }

    private static func definition(
        _ body: inout ByteReader, _ frame: RawSpan, _ writer: inout ByteWriter
    ) throws {
        let definition = try FunctionDefinition(decoding: &body)
        writer.functionHead(
            function: definition.function, kind: definition.kind, digest: definition.digest)
        try payload(definition.definition, frame, &writer)
    }

    private static func submission(
        _ body: inout ByteReader, _ flags: UInt8, _ frame: RawSpan, _ writer: inout ByteWriter
    ) throws {
        let submission = try Submission(decoding: &body, flags: flags)
        var numbers = ByteReader(frame, at: submission.dependenciesStart)
        var dependencies: [UInt64] = []
        for _ in 0..<submission.dependencies { dependencies.append(try numbers.uint64("dependency")) }
        writer.submissionHead(
            sequence: submission.sequence, function: submission.function, options: submission.options,
            kind: submission.kind, parent: submission.parent, dependencies: dependencies)
        try payload(submission.arguments, frame, &writer)
    }

    private static func assignment(
        _ body: inout ByteReader, _ flags: UInt8, _ frame: RawSpan, _ writer: inout ByteWriter
    ) throws {
        let assignment = try Assignment(decoding: &body, flags: flags)
        guard assignment.payloadsStart == body.offset else {
            throw BrokenPromise(description: "\(assignment): its payloads begin at \(body.offset)")
        }
        writer.assignmentHead(assignment)
        for _ in 0...assignment.dependencies { try payload(try body.payload(), frame, &writer) }
    }

    private static func outcome(
        _ body: inout ByteReader, _ frame: RawSpan, _ writer: inout ByteWriter
    ) throws {
        let head = try OutcomeHead(decoding: &body)
        guard head.detail.upperBound == body.offset else {
            throw BrokenPromise(description: "\(head): its parts begin at \(body.offset)")
        }
        writer.outcomeHead(head)
        writer.raw(frame.copied(head.detail))
        for _ in 0..<head.parts {
            let part = try body.outcomePart()
            writer.outcomePartHead(part.kind)
            try payload(part.payload, frame, &writer)
        }
    }

    private static func payload(_ view: PayloadView, _ frame: RawSpan, _ writer: inout ByteWriter) throws {
        guard view.whole.lowerBound >= 0, view.whole.upperBound <= frame.byteCount else {
            throw BrokenPromise(description: "\(view) is outside of its frame")
        }
        writer.payloadHeader(view.codec, view.form, buffers: view.buffers, count: view.inlineCount)
        writer.raw(frame.copied(view.inline))
        if view.form == .stored { try storedReference(view, frame) }
    }
}

// MARK: Object stores

extension RoundTrip {
    private static func store(_ bytes: RawSpan) throws -> [UInt8] {
        var body = ByteReader(bytes)
        var writer = ByteWriter()
        try storeMessage(&body, &writer)
        return writer.take()
    }

    private static func storeMessage(_ body: inout ByteReader, _ writer: inout ByteWriter) throws {
        let message = try StoreMessage(decoding: &body)
        var own = ByteWriter()
        message.encode(into: &own)
        let written = own.take()
        // Safe: the span does not outlive the array.
        let span = unsafe written.span.bytes
        var reader = ByteReader(span)
        guard (try? StoreMessage(decoding: &reader)) == message, reader.remaining == 0 else {
            throw BrokenPromise(description: "\(message) is read as another message than was written")
        }
        // A receiver adds up the sizes of the parts, which must not overflow.
        if case .relayed(_, .offer(let offer)) = message { _ = offer.layout.byteCount }
        writer.raw(written)
    }

    /// Only stores look into a reference, so one that they refuse does not make its record malformed.
    private static func storedReference(_ view: PayloadView, _ frame: RawSpan) throws {
        guard let reference = try? StoredReference(view, in: frame) else { return }
        var writer = ByteWriter()
        writer.stored(reference)
        let content = frame.copied(view.inline)
        guard Array(writer.bytes.dropFirst(PayloadView.headerBytes)) == content else {
            throw BrokenPromise(description: "\(reference) is not written as it was read")
        }
    }
}

// MARK: Neutral values

extension RoundTrip {
    private static func neutral(_ bytes: RawSpan) throws -> [UInt8] {
        let value = try NeutralValue(decoding: bytes)
        let written: [UInt8]
        do {
            written = try value.encoded()
        } catch {
            throw BrokenPromise(description: "\(value) can be read but not written: \(error)")
        }
        // A value that contains a NaN does not equal itself. For such values, `rewritten` compares the
        // bytes.
        if try NeutralValue(decoding: bytes) == value, try NeutralValue(decoding: written) != value {
            throw BrokenPromise(description: "\(value) is read as another value than was written")
        }
        readAsTypes(value)
        return written
    }

    private static func column(_ bytes: RawSpan) throws -> [UInt8] {
        let column = try PackedColumn(decoding: bytes)
        guard let written = column.encoded() else {
            throw BrokenPromise(description: "\(column) can be read but not written")
        }
        guard column.values.count == column.count else {
            throw BrokenPromise(description: "\(column) has \(column.values.count) values")
        }
        _ = [Int32].unpacked(column)
        _ = [[UInt8]].unpacked(column)
        _ = [Double?].unpacked(column)
        _ = [String?].unpacked(column)
        return written
    }

    /// Decodes the value as several types. They may refuse any value, but must not trap.
    private static func readAsTypes(_ value: NeutralValue) {
        _ = try? value.decoded(as: Int8.self)
        _ = try? value.decoded(as: UInt128.self)
        _ = try? value.decoded(as: Float.self)
        _ = try? value.decoded(as: [UInt8].self)
        _ = try? value.decoded(as: [Double].self)
        _ = try? value.decoded(as: [[Float?]].self)
        _ = try? value.decoded(as: [Int: String].self)
        _ = try? value.decoded(as: [String: [Bool]].self)
        if case .ndArray(let array) = value { _ = try? array.nested() }
    }
}
