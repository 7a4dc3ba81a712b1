import Logging
import Posix
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// Runs on the client's own thread and connects the `ClientSession` that callers use with the scheduler.
final class ClientLoop {
    private enum Token {
        static let connector: UInt64 = 0
        static let wake: UInt64 = 1
        static let cluster: UInt64 = 2
    }

    private let session: ClientSession
    private let connector: Connector
    private let configuration: ConnectorConfiguration
    /// Nil without an embedded cluster. Its `endDescriptor` becomes readable when its process has ended.
    private let cluster: EmbeddedCluster?
    private var poller: Poller
    private var requests: [ClientRequest] = []
    private var nextRequest = 0
    /// The sequence number of the last task that was written in this turn.
    private var lastWritten: UInt64?
    private var isWelcomed = false
    /// When to give up waiting for the scheduler.
    private var patienceEnds: Instant
    /// How long to try to reach a lost scheduler; nil: no limit.
    private let reconnectTimeout: Interval?
    private var lostSince: Instant?
    private var isOutageTold = false
    /// The names of the backends by their numbers in outcomes.
    private var backends: [UInt8: String] = [0: "native"]
    private var fallbacks = Fallbacks()
    private var transfers = ClientTransfers()
    private let logger = Logger(label: "isthmus")
    /// The deadline for sending the goodbye; nil until the client closes.
    private var closesBy: Instant?
    private var isOver = false

    init(
        _ session: ClientSession, _ configuration: ConnectorConfiguration, cluster: EmbeddedCluster?,
        reconnectTimeout: Interval?
    ) throws(IsthmusError) {
        self.session = session
        self.configuration = configuration
        self.cluster = cluster
        self.reconnectTimeout = reconnectTimeout
        let now = MonotonicClock.now
        patienceEnds = now + Limits.connectTimeout
        do {
            connector = try Connector(configuration, session: session.id, context: Context(), now: now)
        } catch {
            throw .connection("cannot connect to \(configuration.addresses[0]): \(error)")
        }
        do {
            poller = try Poller()
            try poller.watch(connector.pollDescriptor, token: Token.connector)
            try poller.watch(session.wake.rawValue, token: Token.wake)
            if let cluster { try poller.watch(cluster.endDescriptor, token: Token.cluster) }
        } catch {
            throw .connection("the client's loop cannot start: \(error)")
        }
    }

    /// Runs until the session is over.
    func run() {
        while !isOver {
            let ready = wait()
            let now = MonotonicClock.now
            if ready.contains(where: { $0.token == Token.cluster }) {
                let how = cluster?.ending ?? "has ended"
                lose("the embedded cluster \(how); its last words are on standard error")
                break
            }
            if ready.contains(where: { $0.token == Token.wake }) { session.wake.drain() }
            while let event = connector.next(now: now) { handle(event) }
            let mustClose = session.takeRequests(into: &requests)
            if isWelcomed { writeRequests() }
            if mustClose, closesBy == nil { close(now) }
            connector.flush(now: now)
            watchOutage(now)
            checkPatience(now)
        }
    }

    private func wait() -> [Poller.Ready] {
        let now = MonotonicClock.now
        let deadline = min(connector.wakeUp, closesBy ?? patienceEnds)
        do {
            let ready = try poller.wait(until: deadline, now: now)
            // A late wake-up means that this process was stopped. The scheduler may have been reachable all
            // the time, so the time does not count towards the reconnect timeout.
            let late = MonotonicClock.now - deadline
            if lostSince != nil, deadline > now, late > Limits.heartbeatInterval,
                patienceEnds != .distantFuture
            {
                patienceEnds = patienceEnds + late
            }
            return ready
        } catch {
            lose("the client's loop cannot wait for its sockets: \(error)")
            return []
        }
    }

    private func handle(_ event: ConnectorEvent) {
        switch event {
        case .welcomed(let welcome, resumed: _):
            isWelcomed = true
            patienceEnds = .distantFuture
            let tasks = welcome.fields["tasks"]?.unsigned.map { Int(clamping: $0) } ?? Limits.sessionTasksMax
            let bytes = welcome.fields["bytes"]?.unsigned.map { Int(clamping: $0) }
            transfers.uploadBytesMin = Int(clamping: welcome.fields["upload_bytes"]?.unsigned ?? .max)
            session.welcomed(tasks: tasks, bytes: bytes ?? Limits.sessionPayloadBytesMax)
        case .received(let frame):
            // All tasks have ended when the client closes, and its link takes no more answers.
            guard closesBy == nil else { return }
            do {
                try read(frame)
            } catch {
                lose("the scheduler violated the protocol: \(error)")
            }
        case .interrupted, .unblocked: break
        case .refused(let refusal):
            if closesBy != nil {
                end(.closed)
            } else if refusal.code == RefusalCode.session.rawValue, isWelcomed {
                lose(
                    "the scheduler at \(address) does not know the session of this client any more (it was "
                        + "started anew, or it heard nothing of this client for longer than the lease)")
            } else {
                end(.sessionRefused(code: refusal.code, message: refusal.description))
            }
        case .closed:
            if closesBy == nil { lose("the scheduler at \(address) was stopped") } else { end(.closed) }
        }
    }

    private func checkPatience(_ now: Instant) {
        if let closesBy {
            if connector.link.isDrained || now >= closesBy { end(.closed) }
        } else if now >= patienceEnds {
            let trouble = connector.trouble.map { ": \($0)" } ?? ""
            lose("no connection to the scheduler at \(address)\(trouble)")
        }
    }

    /// After the welcome: measures how long the scheduler has been unreachable, and warns once per outage.
    private func watchOutage(_ now: Instant) {
        guard isWelcomed, closesBy == nil else { return }
        if connector.isEstablished {
            guard lostSince != nil else { return }
            if isOutageTold { logger.warning("the scheduler is back", metadata: ["address": "\(address)"]) }
            (lostSince, isOutageTold, patienceEnds) = (nil, false, .distantFuture)
            return
        }
        guard let lostSince else {
            self.lostSince = now
            patienceEnds = reconnectTimeout.map { now + $0 } ?? .distantFuture
            return
        }
        guard !isOutageTold, now >= lostSince + Limits.outageWarningDelay else { return }
        isOutageTold = true
        logger.warning(
            "no connection to the scheduler; retrying",
            metadata: [
                "address": "\(address)", "why": "\(connector.trouble ?? "it does not answer")",
                "reconnectTimeout":
                    "\(reconnectTimeout.map { "\($0.nanoseconds / 1_000_000) ms" } ?? "none")",
            ])
    }

    private var address: Address { configuration.addresses[0] }

    private func close(_ now: Instant) {
        session.end(.closed)
        requests = []
        nextRequest = 0
        connector.close(now: now)
        closesBy = now + Limits.closeTimeout
    }

    /// Ends the session because the scheduler cannot be reached any more.
    private func lose(_ what: String) {
        let error: IsthmusError =
            isWelcomed ? .sessionLost("\(what): make a new Client", mayHaveRun: false) : .connection(what)
        session.end(error) {
            .sessionLost(
                "\(what). Of this task is known: \($0.text). Make a new Client and submit it again",
                mayHaveRun: $0.mayHaveRun)
        }
        isOver = true
    }

    private func end(_ error: IsthmusError) {
        session.end(error)
        isOver = true
    }
}

// MARK: Writing

extension ClientLoop {
    private func writeRequests() {
        defer {
            if let lastWritten { session.wrote(lastWritten) }
            lastWritten = nil
        }
        while nextRequest < requests.count, !connector.link.isBlocked {
            switch requests[nextRequest] {
            case .release(let first): writeReleases(from: first)
            case .defineFunction, .defineOptions, .submit, .cancel, .setup, .want, .blocked, .memory:
                write(requests[nextRequest])
                nextRequest += 1
            }
        }
        if nextRequest == requests.count {
            requests.removeAll(keepingCapacity: true)
            nextRequest = 0
        }
    }

    private func write(_ request: ClientRequest) {
        let link = connector.link
        switch request {
        case .defineFunction(let number, let kind, let definition):
            link.beginRecord(.defineFunction)
            link.writer.functionHead(function: number, kind: kind, digest: blake2b128(definition))
            link.appendPayload(.neutral, definition)
        case .defineOptions(let number, let fields):
            link.beginRecord(.defineOptions)
            link.writer.uint32(number)
            link.writer.uint32(UInt32(fields.count))
            link.writer.fields(fields)
        case .submit(let task):
            let parentFlag = task.parent == nil ? 0 : Submission.hasParent
            let flags = parentFlag | (task.isValue ? Submission.isValue : 0)
            var upload: [UInt8]?
            if case .bytes(let bytes) = task.arguments, bytes.count > transfers.uploadBytesMin {
                upload = bytes
            }
            link.beginRecord(.submit, flags: upload == nil ? flags : flags | Submission.isUploaded)
            link.writer.submissionHead(
                sequence: task.sequence, function: task.function, options: task.options, kind: task.kind,
                parent: task.parent, dependencies: task.dependencies)
            if let upload {
                transfers.upload(upload, of: task.sequence, over: link)
            } else {
                task.arguments.append(to: link)
            }
            lastWritten = task.sequence
        case .setup(let function, let arguments):
            link.beginRecord(.setup)
            link.writer.uint32(function)
            link.writer.uint32(0)
            link.appendPayload(.neutral, arguments)
        case .cancel(let sequence, let running):
            link.beginRecord(.cancel, flags: running ? 1 : 0)
            link.writer.uint64(sequence)
        case .want(let sequence):
            link.beginRecord(.want)
            link.writer.uint64(sequence)
        case .memory(let request):
            link.beginRecord(.memory)
            link.writer.uint64(request)
        case .blocked(let attempt, let goesOn):
            link.beginRecord(.blocked, flags: goesOn ? Record.goesOn : 0)
            link.writer.uint32(1)
            link.writer.uint32(0)
            link.writer.attempt(attempt)
        case .release: preconditionFailure("releases are written together")
        }
        link.endRecord()
    }

    /// Writes consecutive releases as one record of ranges: a loop over results releases them in order.
    private func writeReleases(from first: UInt64) {
        var ranges: [(first: UInt64, count: UInt64)] = []
        while nextRequest < requests.count, case .release(let sequence) = requests[nextRequest] {
            if let last = ranges.last, last.first + last.count == sequence {
                ranges[ranges.count - 1].count += 1
            } else {
                guard ranges.count < Limits.recordsPerFrameMax else { break }
                ranges.append((sequence, 1))
            }
            nextRequest += 1
        }
        let link = connector.link
        link.beginRecord(.release)
        link.writer.uint32(UInt32(ranges.count))
        link.writer.uint32(0)
        for range in ranges {
            link.writer.uint64(range.first)
            link.writer.uint64(range.count)
        }
        link.endRecord()
    }
}

// MARK: Reading

extension ClientLoop {
    private func read(_ frame: ReceivedFrame) throws(WireError) {
        let outcomes = try frame.withBytes(of: 0) { bytes throws(WireError) in
            var reader = ByteReader(bytes, at: FrameHeader.bytes)
            var outcomes: [ReceivedOutcome] = []
            var attachments = 0
            for _ in 0..<frame.header.records {
                let record = try reader.record(attachmentsBefore: attachments)
                attachments += record.attachments
                guard attachments <= frame.attachmentCount else { throw WireError("attachments are missing") }
                if record.type != .outcome {
                    try note(record, bytes, frame)
                    continue
                }
                var transferred: MessagePart?
                if record.flags & Record.valueIsTransferred != 0 {
                    var body = ByteReader(body: record, of: bytes)
                    let head = try OutcomeHead(decoding: &body)
                    transferred = try transfers.takeValue(of: head.attempt.task.sequence)
                }
                let missing = frame.missingBytes(of: record) + (transferred?.missingBytes ?? 0)
                if missing > 0 {
                    var body = ByteReader(body: record, of: bytes)
                    session.fail(try OutcomeHead(decoding: &body), missing: missing)
                    continue
                }
                outcomes.append(try outcome(record, bytes, frame, transferred))
            }
            return outcomes
        }
        for outcome in outcomes {
            guard let task = session.finish(outcome), let requested = task.options.placement.backend else {
                continue
            }
            let warning = fallbacks.ended(
                task.id.sequence, requested: requested, ranOn: outcome.backend, choice: outcome.choice,
                lastSubmitted: session.lastSubmitted)
            if let warning { logger.warning("\(warning)", metadata: ["task": "\(task.id)"]) }
        }
    }

    /// Handles a record that is not an outcome. Most say how far unfinished tasks have got: if the scheduler
    /// is lost, their errors report it.
    private func note(_ record: Record, _ bytes: RawSpan, _ frame: ReceivedFrame) throws(WireError) {
        if record.type == .transfer {
            try transfers.take(record, bytes, of: frame, answering: connector.link)
        }
        var body = ByteReader(body: record, of: bytes)
        if record.type == .accepted { session.accepted(try body.uint64("accepted")) }
        if record.type == .backends {
            for backend in try body.backendNames() { backends[backend.number] = backend.name }
        }
        if record.type == .memoryReport { try session.reported(&body, of: bytes) }
        if record.type == .started { session.started(try body.attempts().map(\.task.sequence)) }
    }

    /// - Parameter transferred: the value, if it came in chunks.
    private func outcome(
        _ record: Record, _ bytes: RawSpan, _ frame: ReceivedFrame, _ transferred: MessagePart?
    ) throws(WireError) -> ReceivedOutcome {
        var body = ByteReader(body: record, of: bytes)
        let head = try OutcomeHead(decoding: &body)
        let detail = String(decoding: bytes.copied(head.detail), as: UTF8.self)
        var parts: [ReceivedOutcome.Part] = []
        var attachment = record.firstAttachment
        for _ in 0..<head.parts {
            let part = try body.outcomePart()
            if let transferred, part.kind == .value {
                let content = ReceivedBytes(transferred).whole
                parts.append(ReceivedOutcome.Part(kind: .value, codec: part.payload.codec, bytes: content))
                continue
            }
            let end = attachment + part.payload.attachments
            guard end <= record.firstAttachment + record.attachments else {
                throw WireError("an outcome lacks attachments")
            }
            let content: NeutralBuffer =
                switch part.payload.form {
                case .nothing, .reference, .stored: .array([])
                case .inline: .array(bytes.copied(part.payload.inline))
                case .attached: ReceivedBytes(frame.share(part: attachment + 1)).whole
                }
            attachment = end
            parts.append(ReceivedOutcome.Part(kind: part.kind, codec: part.payload.codec, bytes: content))
        }
        let backend = backends[head.choice.backend] ?? "\(head.choice.backend)"
        return ReceivedOutcome(
            head: head, backend: backend, detail: detail, parts: parts,
            isLeft: record.flags & Record.valueIsLeft != 0)
    }
}
