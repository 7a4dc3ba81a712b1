import Logging
import Posix
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// Runs on the client's own thread and connects the `ClientSession` that callers use with the scheduler.
// Sendable: one thread at a time uses it, which `LoopLoan` ensures.
final class ClientLoop: @unchecked Sendable {
    private enum Token {
        static let connector: UInt64 = 0
        static let wake: UInt64 = 1
        static let cluster: UInt64 = 2
        static let chunks: UInt64 = 3
        static let direct: UInt64 = 4
    }

    private struct CloseRequest {
        let madeAt: Instant
        /// Until when closing waits for services.
        var confirmsBy = Instant.distantFuture
        var hasLoggedWaitForRoom = false
    }

    let session: ClientSession
    let connector: Connector
    private let configuration: ConnectorConfiguration
    private let settings: ClientSettings
    /// Nil without an embedded cluster. Its `endDescriptor` becomes readable when its process has ended.
    private let cluster: EmbeddedCluster?
    /// The session of another client, whose embedded cluster this one uses. The cluster ends with it.
    private let owner: ClientSession?
    private var poller: Poller
    let callers: CallerInput
    var requests: [ClientRequest] = []
    var nextRequest = 0
    /// The sequence number of the last task that was written in this turn.
    var lastWritten: UInt64?
    private var state: ConnectionState
    /// Nil unless the session is durable.
    var log: ReturnLog?
    /// What has to be written to the new link before any other request.
    var repeated: ArraySlice<ClientRequest> = []
    /// The names of the backends by their numbers in outcomes.
    private var backends: [UInt8: String] = [0: "native"]
    private var fallbacks = Fallbacks()
    private let console = DebugConsole()
    var transfers = ClientTransfers()
    private var logger: Logger { session.logger }
    /// Nil until the loop has seen that the client wants to close.
    private var closeRequest: CloseRequest?
    /// The replies of services in the frame that is being read.
    private var replies: [ServiceReply] = []
    private var allowsDirectCalls = false
    private var directDue = Instant.distantFuture
    private var poolsDue = Instant.distantFuture
    private var loneTasksDue = Instant.distantFuture
    /// When the loop wakes by itself.
    private(set) var sleepsUntil = Instant.origin

    /// Whether the session is open, and the loop has nothing left to do but to wait.
    var isSettled: Bool {
        state.isOpen && closeRequest == nil && connector.isEstablished && requests.isEmpty && repeated.isEmpty
            && callers.leftEvent == nil
    }

    init(
        _ session: ClientSession, _ configuration: ConnectorConfiguration, _ settings: ClientSettings,
        cluster: EmbeddedCluster?, owner: ClientSession?
    ) throws(IsthmusError) {
        self.session = session
        self.configuration = configuration
        self.cluster = cluster
        self.owner = owner
        self.settings = settings
        let now = MonotonicClock.now
        // A task's scheduler exists, so its silence is an outage.
        let patience = settings.isOfOwnCluster ? Limits.returnTimeMax : Limits.connectTimeout
        state = .connecting(givesUpAt: now + patience)
        do {
            connector = try Connector(configuration, session: session.id, context: Context(), now: now)
        } catch {
            throw .connection("cannot connect to \(settings.address): \(error)")
        }
        do {
            poller = try Poller()
            callers = try CallerInput(link: connector.pollDescriptor, wake: session.wake.rawValue)
            try poller.watch(callers.linkForLoop, token: Token.connector)
            try poller.watch(session.wake.rawValue, token: Token.wake)
            if let cluster { try poller.watch(cluster.endDescriptor, token: Token.cluster) }
        } catch {
            throw .connection("the client's loop cannot start: \(error)")
        }
    }

    /// Runs until the session is over.
    func run() {
        while state != .over {
            let deadline = min(
                connector.wakeUp, state.givesUpAt, state.reopensAt,
                closeRequest?.confirmsBy ?? .distantFuture,
                transfers.wakeUp, directDue, poolsDue, loneTasksDue)
            let ready = wait(until: deadline)
            let now = MonotonicClock.now
            if let event = callers.leftEvent.take() {
                // It came before all that is ready now, which the next wait reports again.
                handle(event, now)
                continue
            }
            var hasAnswers = ready.contains { $0.token == Token.direct }
            if hasAnswers, ready.count == 1, now < deadline {
                // A pool goes from one direct call to the next, and the scheduler hears of many at once.
                guard tendDirectCalls(hasInput: true, now) else { continue }
                hasAnswers = false
            }
            if let cluster, ready.contains(where: { $0.token == Token.cluster }) {
                lose(cluster.ending)
                if state == .over { break }
                do { try cluster.restart(in: &poller, token: Token.cluster) } catch { return end(error) }
            }
            if ready.contains(where: { $0.token == Token.wake }) { session.wake.drain() }
            while let event = connector.next(now: now) { handle(event, now) }
            if now >= state.reopensAt { reopen(now) }
            transfers.turn(connector, poller, token: Token.chunks, now: now)
            _ = tendDirectCalls(hasInput: hasAnswers, now)
            poolsDue = session.tendPools(now: now)
            loneTasksDue = session.tendLoneTasks(now: now)
            let mustClose = session.takeRequests(into: &requests)
            if state.isOpen { writeRequests() }
            if mustClose, !state.isClosing, state != .over, mayClose(now) { close(now) }
            connector.flush(now: now)
            watchOutage(now)
            checkPatience(now)
        }
    }

    /// Returns whether the scheduler has to hear of an answer now.
    private func tendDirectCalls(hasInput: Bool, _ now: Instant) -> Bool {
        let isPossible = allowsDirectCalls && connector.isEstablished && !connector.link.isBlocked
        let (due, isUrgent) = session.tendDirectCalls(hasInput: hasInput, isPossible: isPossible, now: now)
        directDue = due
        return isUrgent
    }

    private func wait(until deadline: Instant) -> [Poller.Ready] {
        let now = MonotonicClock.now
        do {
            sleepsUntil = deadline
            let ready = try session.loan.offering(self) { try poller.wait(until: deadline, now: now) }
            // A late wake-up means that this process was stopped.
            let late = MonotonicClock.now - deadline
            if deadline > now, late > Limits.heartbeatInterval { state.excuse(pause: late) }
            return ready
        } catch {
            lose("the client's loop cannot wait for its sockets: \(error)", mayRenew: false)
            return []
        }
    }

    func handle(_ event: ConnectorEvent, _ now: Instant) {
        switch event {
        case .welcomed(let welcome, resumed: _): welcomed(welcome, now)
        case .received(let frame):
            // All tasks have ended when the client closes, and its link takes no more answers.
            guard !state.isClosing else { return }
            do {
                try read(frame)
            } catch {
                lose("the scheduler violated the protocol: \(error)", mayRenew: false)
            }
        case .interrupted, .unblocked: break
        case .refused(let refusal):
            switch state.refuse(
                refusal.description, isOfVersion: refusal.code == RefusalCode.version.rawValue,
                isOfSession: refusal.code == RefusalCode.session.rawValue, isDurable: log != nil, now: now)
            {
            case .closed: end(.closed)
            case .triesAgain: transfers = ClientTransfers()
            case .sessionForgotten: loseForgottenSession()
            case .refused: end(.sessionRefused(code: refusal.code, message: refusal.description))
            }
        case .closed:
            guard !state.isClosing else { return end(.closed) }
            let otherwise = settings.hasBatch ? ", or the batch \"\(settings.name)\" was forgotten" : ""
            lose("the scheduler at \(address) was stopped\(otherwise)")
        }
    }

    private func welcomed(_ welcome: Welcome, _ now: Instant) {
        let incarnation = welcome.fields["incarnation"]?.unsigned
        let durability = welcome.fields["durability"]?.string.flatMap { Client.Durability(rawValue: $0) }
        if state.isReturning, let log {
            guard incarnation == log.incarnation, durability != nil else {
                connector.close(now: now)
                return loseForgottenSession()
            }
            let open = session.openRequests(upTo: log.written, lastCall: log.lastCall)
            repeated = log.repeated(with: open)[...]
        } else if state.isConnecting || state.isRenewing, durability != nil {
            log = ReturnLog(incarnation: incarnation)
        }
        state.welcome()
        allowsDirectCalls = welcome.fields["direct"]?.flag == true
        session.withholdCredit(false)
        let tasks = welcome.fields["tasks"]?.unsigned.map { Int(clamping: $0) } ?? Limits.sessionTasksMax
        let bytes = welcome.fields["bytes"]?.unsigned.map { Int(clamping: $0) }
        transfers.uploadBytesMin = Int(clamping: welcome.fields["upload_bytes"]?.unsigned ?? .max)
        session.state.withLock { $0.hosts = welcome.fields["hosts"]?.string?.split(separator: "\n") ?? [] }
        session.welcomed(
            tasks: tasks, bytes: bytes ?? Limits.sessionPayloadBytesMax, durability: durability ?? .memory)
    }

    /// Opens a new link for a durable or renewed session. What was under way on the old one begins again.
    private func reopen(_ now: Instant) {
        state.reopen()
        transfers = ClientTransfers()
        backends = [0: "native"]
        connector.restart(session: session.id, fields: configuration.fields, now: now)
    }

    private func loseForgottenSession() {
        lose(
            "the scheduler at \(address) does not know the session of this client any more (it was started "
                + "anew, or it heard nothing of this client for longer than the lease)")
    }

    private func checkPatience(_ now: Instant) {
        if state.isClosing {
            if connector.link.isDrained || now >= state.givesUpAt { end(.closed) }
        } else if !connector.isEstablished, owner?.isOver == true {
            lose("the embedded cluster has ended with the client that started it")
        } else if now >= state.givesUpAt {
            let trouble = (connector.trouble ?? state.lastRefusal).map { ": \($0)" } ?? ""
            lose("no connection to the scheduler at \(address)\(trouble)", endsWaits: true)
        }
    }

    /// After the welcome: measures how long the scheduler has been unreachable, and warns once per outage.
    private func watchOutage(_ now: Instant) {
        let patience = reconnectTimeout
        switch state.observe(isReachable: connector.isEstablished, patience: patience, now: now) {
        case nil: break
        case .outageBegan: if settings.renewsSession, log == nil { session.withholdCredit(true) }
        case .outageLasts:
            session.state.withLock { $0.isInOutage = true }
            logger.warning(
                "no connection to the scheduler; retrying",
                metadata: [
                    "address": "\(address)", "why": "\(connector.trouble ?? "it does not answer")",
                    "reconnectTimeout": "\(patience.map { "\($0.nanoseconds / 1_000_000) ms" } ?? "none")",
                ])
        case .outageEnded(let wasLogged):
            if wasLogged { logger.warning("the scheduler is back", metadata: ["address": "\(address)"]) }
            session.state.withLock { $0.isInOutage = false }
        }
    }

    private var address: String { settings.address }

    /// How long to try to reach a lost scheduler; nil: no limit.
    private var reconnectTimeout: Interval? {
        settings.patience(isDurable: log != nil, outageMax: connector.outageMax)
    }

    /// Closing waits for the confirmations of services, and until the tasks of a detached client are
    /// accepted.
    private func mayClose(_ now: Instant) -> Bool {
        if closeRequest == nil { session.interruptCalls() }
        var request = closeRequest ?? CloseRequest(madeAt: now)
        defer { closeRequest = request }
        request.confirmsBy = request.madeAt + session.closingPatience
        guard now >= request.confirmsBy else { return false }
        request.confirmsBy = .distantFuture
        if session.isWaitingForRoom {
            if !request.hasLoggedWaitForRoom {
                session.logger.warning("the client is closing, and waits for room in a full queue or topic")
            }
            request.hasLoggedWaitForRoom = true
            return false
        }
        return !session.isDetached || session.unaccepted == 0
    }

    /// The scheduler repeats this while it cannot accept tasks. Whoever waits for that gives up.
    private func stalled(_ reason: String) {
        let what = "the tasks are not confirmed, and may still run, because \(reason)"
        session.failFlushes(.limit(what))
        if closeRequest != nil, session.isDetached, session.unaccepted > 0 { lose(what, mayRenew: false) }
    }

    private func close(_ now: Instant) {
        session.end(.closed)
        requests = []
        nextRequest = 0
        (repeated, transfers) = ([], ClientTransfers())
        connector.close(now: now)
        state = .closing(givesUpAt: now + Limits.closeTimeout)
    }

    /// Ends the session because the scheduler cannot be reached any more.
    private func lose(_ what: String, mayRenew: Bool = true, endsWaits: Bool = false) {
        let error: IsthmusError =
            state.isConnecting
            ? .connection(what) : .sessionLost("\(what): make a new Client", mayHaveRun: false)
        if session.isDetached, session.unaccepted > 0 {
            logger.warning(
                "tasks of a detached client were not accepted, and may never run",
                metadata: ["batch": "\(settings.name)", "tasks": "\(session.unaccepted)", "why": "\(what)"])
        }
        if mayRenew, owner?.isOver != true, renew(after: what, endsWaits: endsWaits) { return }
        session.end(error) {
            .sessionLost(
                "\(what). Of this task is known: \($0.text). Make a new Client and submit it again",
                mayHaveRun: $0.mayHaveRun)
        }
        state = .over
    }

    /// Begins another session, if the client is to outlive this one.
    private func renew(after what: String, endsWaits: Bool) -> Bool {
        let goesOn = session.renew(.sessionLost(what, mayHaveRun: false), endsWaits: endsWaits) {
            .sessionLost("\(what). Of this task is known: \($0.text)", mayHaveRun: $0.mayHaveRun)
        }
        guard goesOn else { return false }
        if !state.isRenewing {
            logger.warning("the client begins a new session", metadata: ["why": "\(what)"])
        }
        (requests, nextRequest, repeated, log, fallbacks) = ([], 0, [], nil, Fallbacks())
        let now = MonotonicClock.now
        state.renew(patience: reconnectTimeout, now: now)
        reopen(now)
        return true
    }

    private func end(_ error: IsthmusError) {
        session.end(error)
        state = .over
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
                let outcome = try ReceivedOutcome.read(record, bytes, frame, transferred, backends: backends)
                if outcome.head.status == .refused, outcome.head.attempt.number == 0 { noteRefusal(outcome) }
                outcomes.append(outcome)
            }
            return outcomes
        }
        if !replies.isEmpty {
            session.replied(replies)
            replies.removeAll(keepingCapacity: true)
        }
        for outcome in outcomes {
            guard let task = session.finish(outcome), let requested = task.options.placement.backend else {
                continue
            }
            let warning = fallbacks.ended(
                task.id.sequence, requested: requested, ranOn: outcome.backend, choice: outcome.choice,
                hasValue: outcome.head.status == .value, lastSubmitted: session.lastSubmitted)
            if let warning { logger.warning("\(warning)", metadata: ["task": "\(task.id)"]) }
        }
    }

    private func noteRefusal(_ outcome: ReceivedOutcome) {
        let task = outcome.head.attempt.task
        log?.refused(task.sequence)
        // Nobody may ever look at this task, and a batch does not keep it.
        guard session.isDetached, session.keepForFlush(refusal: outcome) else { return }
        logger.warning(
            "a task of a detached client was refused",
            metadata: ["task": "\(task)", "why": "\(outcome.detail)"])
    }

    private func accepted(_ sequence: UInt64) {
        log?.accept(upTo: sequence)
        session.accepted(sequence)
    }

    /// Handles a record that is not an outcome. Most say how far unfinished tasks have got: if the scheduler
    /// is lost, their errors report it.
    private func note(_ record: Record, _ bytes: RawSpan, _ frame: ReceivedFrame) throws(WireError) {
        guard let type = RecordType.ToClient(rawValue: record.type.rawValue) else {
            throw WireError("a scheduler does not send records of type \(record.type) to a client")
        }
        var body = ByteReader(body: record, of: bytes)
        switch type {
        case .transfer: try transfers.take(record, bytes, of: frame, answering: connector.link)
        case .accepted: accepted(try body.uint64("accepted"))
        case .started: session.started(try body.attempts().map(\.task.sequence))
        case .backends: for backend in try body.backendNames() { backends[backend.number] = backend.name }
        case .memoryReport, .batchReport, .suspended:
            let (number, payload) = (try body.uint64("request"), try body.payload())
            let isAttached = payload.form == .attached && record.attachments == 1
            let report =
                isAttached
                ? ReceivedBytes(frame.share(part: record.firstAttachment + 1)).whole.array
                : bytes.copied(payload.inline)
            session.answered(number, with: report)
        case .reply: replies.append(try ServiceReply(decoding: &body, flags: record.flags))
        case .directOffer:
            session.take(try DirectOffer(decoding: &body)) { try poller.watch($0, token: Token.direct) }
        case .serviceMessage:
            let message = try ServiceMessage(decoding: &body)
            if message.service == "state" { return stalled(String(decoding: message.bytes, as: UTF8.self)) }
            if ["stdout", "stderr", "log"].contains(message.service) {
                return session.forwarder.arrived(message)
            }
            if message.service == "warnings" {
                return logger.warning("\(String(decoding: message.bytes, as: UTF8.self))")
            }
            console.take(try DebugMessage(decoding: message.bytes), of: session)
        // This client never offers to run tasks itself.
        case .function, .runInside: return
        case .outcome: preconditionFailure("outcomes are handled by the caller")
        }
    }
}
