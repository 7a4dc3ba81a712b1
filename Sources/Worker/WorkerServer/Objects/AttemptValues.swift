import ObjectCore
import ObjectStore
import SessionTransport
import TaskModel
import Wire
import WorkerCore

/// The values that the attempts of a worker need and make. Attempts that need the store wait here before the
/// core gets them: until their objects are in memory, and there is room for their results.
package final class AttemptValues {
    enum Output {
        case ready(AssignedAttempt)
        /// The scheduler has been told.
        case failed(AssignedAttempt, ClaimFailure)
        case warning(String)
        case information(String)
    }

    private enum Held {
        case value(StoredValue)
        /// It was sent here, but did not fit into memory.
        case missed(bytes: Int)
    }

    /// The owner gives it its turns, and calls `nextOutput` after each until that returns nil.
    let store: LocalStore
    private let link: SchedulerLink
    private let worker: String
    private var held: HeldValues<Held>
    private var waiting: [ClaimID: (attempt: AssignedAttempt, objects: [SizedObject])] = [:]
    private var waitingClaims: [AttemptID: ClaimID] = [:]
    private var guests = HeldBackGuests()
    /// By their index in the core.
    private var admitted: [(handle: AttemptHandle, id: AttemptID, payload: AttemptPayload)?] = []
    private var resultSizes = ResultSizes()
    private var lastObjectNumber: UInt32

    /// - Parameter lastObjectNumber: two workers that run the same task must name their results differently.
    init(
        _ store: LocalStore, link: SchedulerLink, _ configuration: WorkerConfiguration,
        lastObjectNumber: UInt32
    ) {
        self.store = store
        self.link = link
        self.lastObjectNumber = lastObjectNumber
        worker = configuration.name
        held = HeldValues(bytesMax: configuration.heldValuesBytesMax)
    }

    package var heldCount: Int { held.count }
    package var heldSentBytes: Int { held.sentBytes }
    var waitingCount: Int { waiting.count }

    /// The payloads of all attempts, whether they wait for the store or the core has them.
    package var payloads: [AttemptPayload] {
        waiting.values.map(\.attempt.payload) + admitted.compactMap { $0?.payload }
    }

    // MARK: Held values

    func hold(_ record: Record, of frame: ReceivedFrame) throws(WireError) {
        let sent = try frame.readBody(of: record) { (body, _) throws(WireError) in
            try SentValue(decoding: &body)
        }
        guard sent.payload.attachments == record.attachments, !sent.payload.form.isReference else {
            throw WireError("a value with \(record.attachments) attachments of which it names others")
        }
        let missing = frame.missingBytes(of: record)
        guard missing == 0 else { return held.keep(sent: .missed(bytes: missing), of: sent.task, bytes: 0) }
        let value = StoredValue(sent.payload, of: frame, firstAttachment: record.firstAttachment)
        held.keep(sent: .value(value), of: sent.task, bytes: value.byteCount)
    }

    func forget(_ record: Record, of frame: ReceivedFrame) throws(WireError) {
        let tasks = try frame.readBody(of: record) { (body, _) throws(WireError) in try body.taskIDs() }
        for task in tasks { held.forget(task) }
    }

    func forget(_ session: SessionID) { held.forget(session) }

    /// No other session knows the held values.
    func endSession() { held.removeAll() }

    /// Looks up the held values at once, so that the attempt keeps them if they are forgotten later.
    /// - Returns: nil if anything is missing. The scheduler has been told.
    func resolve(
        _ assignment: Assignment, _ record: Record, of frame: ReceivedFrame, function: () -> FunctionRow
    ) throws(WireError) -> AssignedAttempt? {
        var (values, missingBytes, isComplete) = ([StoredValue](), frame.missingBytes(of: record), true)
        if assignment.dependencies > 0 {
            try frame.forEachPayload(ofAssignment: record) { (payload, bytes) throws(WireError) in
                guard payload.form == .reference, missingBytes == 0 else { return }
                var inline = ByteReader(bytes, at: payload.inlineStart)
                let reference = try ObjectReference(decoding: &inline)
                switch held[reference.task] {
                case .missed(let bytes): missingBytes = bytes
                case .value(var value)
                where reference.owner == link.session && reference.size == value.byteCount
                    && value.codec == payload.codec:
                    values.append(value.use())
                    held.update(reference.task, to: .value(value))
                case .value, nil: isComplete = false
                }
            }
        }
        if missingBytes > 0 {
            reportShortOfMemory(assignment.attempt, bytes: missingBytes)
        } else if !isComplete {
            link.conclude(
                assignment.attempt, .lost, .malformed,
                "Attempt \(assignment.attempt) refers to a value that worker \(worker) does not hold, so it "
                    + "was not run.")
        } else {
            return AssignedAttempt(
                assignment, AttemptPayload(frame: frame, record: record, function: function(), values: values)
            )
        }
        return nil
    }

    private func reportShortOfMemory(_ attempt: AttemptID, bytes: Int) {
        link.conclude(
            attempt, .lost, .memoryLimit,
            "Worker \(worker) has no memory for \(bytes) bytes of the arguments of attempt "
                + "\(attempt), so it was not run; give the worker more (ulimit -v, cgroup), or send less.",
            parts: [OutcomeCode.noMemoryForArguments.part])
    }

    // MARK: Waiting for the store

    /// - Parameter actor: the host, if the attempt is a call that must not overtake earlier ones.
    func claim(
        for attempt: inout AssignedAttempt, actor: @autoclosure () -> AttemptID?, isDraining: Bool,
        now: Instant
    ) throws(WireError) -> Clearance {
        let (id, host) = (attempt.order.id, attempt.order.host)
        let resultBytes = attempt.order.hosting == nil ? resultSizes.expected(of: attempt.order.function) : 0
        let isBehind = host.map { guests.has(guestsOf: $0) } ?? false
        let needsObjects = attempt.payload.record.flags & Record.needsObjects != 0
        guard needsObjects || resultBytes > 0 || isBehind else { return .granted }
        // An actor that cannot be moved goes on during a drain.
        guard !isDraining || host != nil, waiting.isEmpty || waitingClaims[id] == nil else {
            link.giveBack(id)
            return .refused
        }
        let objects = try attempt.payload.neededObjects()
        if resultBytes == 0, waiting.isEmpty, let claim = store.joinClaim(for: objects) {
            (attempt.payload.claim, attempt.payload.objects) = (claim, objects.map { store.value($0.id) })
            return .granted
        }
        let claim = store.claim(objects, resultBytes: resultBytes, now: now)
        (attempt.payload.claim, attempt.payload.resultBytes) = (claim, resultBytes)
        (waiting[claim], waitingClaims[id]) = ((attempt, objects), claim)
        if let actor = actor() { guests.add(claim, of: actor) }
        return .pending
    }

    /// Also passes the store's messages on to the scheduler.
    func nextOutput(now: Instant) -> Output? {
        while let output = store.nextOutput() {
            switch output {
            case .message(let message, let attachments):
                if link.takesObjects { link.outgoing.write(message, attachments) }
            case .warning(let text): return .warning(text)
            case .information(let text): return .information(text)
            case .ready(let claim):
                if !guests.noteReady(claim), let attempt = takeReady(claim) { return .ready(attempt) }
            case .failed(let claim, let failure):
                guard let attempt = drop(claim, now: now) else { continue }
                switch failure {
                case .unavailable: link.giveBack(attempt.order.id)
                // The scheduler knows of a worker with a larger store, or it would have refused the task.
                case .noRoom, .tooLarge: link.giveBack(attempt.order.id, flags: Record.lacksRoom)
                case .noMemory(let bytes): reportShortOfMemory(attempt.order.id, bytes: bytes)
                }
                return .failed(attempt, failure)
            }
        }
        return nextGuest().map { .ready($0) }
    }

    /// A call of an actor that has only waited for earlier ones. Ask after dropping any.
    func nextGuest() -> AssignedAttempt? { guests.next().flatMap(takeReady) }

    /// Nil unless the attempt waits here.
    func dropWaiting(_ id: AttemptID, now: Instant) -> AssignedAttempt? {
        waiting.isEmpty ? nil : waitingClaims[id].flatMap { drop($0, now: now) }
    }

    /// Those of one session, or all. The oldest comes first.
    func dropAllWaiting(of session: SessionID?, now: Instant) -> [AssignedAttempt] {
        let claims = waitingClaims.filter { session == nil || $0.key.task.session == session }.values
        return claims.sorted { $0.rawValue < $1.rawValue }.compactMap { drop($0, now: now) }
    }

    private func drop(_ claim: ClaimID, now: Instant) -> AssignedAttempt? {
        guard let (attempt, _) = take(claim) else { return nil }
        store.release(claim, now: now)
        return attempt
    }

    private func takeReady(_ claim: ClaimID) -> AssignedAttempt? {
        guard var taken = take(claim) else { return nil }
        taken.attempt.payload.objects = taken.objects.map { store.value($0.id) }
        return taken.attempt
    }

    private func take(_ claim: ClaimID) -> (attempt: AssignedAttempt, objects: [SizedObject])? {
        guard let taken = waiting.removeValue(forKey: claim) else { return nil }
        waitingClaims[taken.attempt.order.id] = nil
        if let host = taken.attempt.order.host { guests.remove(claim, of: host) }
        return taken
    }

    // MARK: The attempts of the core

    func keep(_ attempt: AssignedAttempt, as handle: AttemptHandle) {
        if Int(handle.index) == admitted.count { admitted.append(nil) }
        admitted[Int(handle.index)] = (handle, attempt.order.id, attempt.payload)
    }

    /// An attempt is kept until `release`, even if the core has dropped it.
    subscript(handle: AttemptHandle) -> (id: AttemptID, payload: AttemptPayload) {
        guard let kept = admitted[Int(handle.index)] else { preconditionFailure("it was released before") }
        return (kept.id, kept.payload)
    }

    func release(_ handle: AttemptHandle, now: Instant) -> AttemptPayload {
        guard let kept = admitted[Int(handle.index)].take() else {
            preconditionFailure("it is released twice")
        }
        releaseClaim(of: kept.payload, now: now)
        return kept.payload
    }

    func releaseClaim(of payload: AttemptPayload, now: Instant) {
        if let claim = payload.claim { store.release(claim, now: now) }
    }

    /// Gives up the room of an attempt that waits for tasks which may need it.
    func releaseClaim(of handle: AttemptHandle, now: Instant) {
        if let claim = admitted[Int(handle.index)]?.payload.claim.take() { store.release(claim, now: now) }
    }

    func attempts(underestimating bytes: Int, of function: FunctionRow) -> [AttemptHandle] {
        admitted.compactMap { $0?.payload.underestimates(bytes, of: function) == true ? $0?.handle : nil }
    }

    // MARK: Results

    /// Sends an outcome to the scheduler. A large value stays in the store, and is returned as an object.
    func report(
        _ outcome: ExecutorOutcome, body: RawSpan, of payload: AttemptPayload, now: Instant
    ) -> SizedObject? {
        var isHeld = false
        if let bytes = outcome.valueBytes {
            if !payload.needsWholeValue {
                let bytesMin = store.settings.objectBytesMin
                let isObject = link.takesObjects && bytes > bytesMin
                resultSizes.learn(isObject ? bytes : 0, of: payload.function, objectBytesMin: bytesMin)
                if isObject { return reportObject(outcome, body: body, bytes: bytes, of: payload, now: now) }
            }
            // The attempt may be disowned. The request to forget its value could then hit the next one's.
            if !link.awaitsAdoption {
                isHeld = held.keep(
                    made: .value(outcome.value(in: body)), of: outcome.head.attempt.task, bytes: bytes)
            }
        }
        outcome.write(body, to: link.outgoing, flags: isHeld ? Record.valueIsHeld : 0)
        return nil
    }

    private func reportObject(
        _ outcome: ExecutorOutcome, body: RawSpan, bytes: Int, of payload: AttemptPayload, now: Instant
    ) -> SizedObject? {
        let attempt = outcome.head.attempt
        guard bytes <= store.settings.memoryMax else {
            let detail =
                "Its result has \(sizeText(bytes)), more than the object store of worker \(worker) "
                + "(\(sizeText(store.settings.memoryMax))); raise --object-memory, or return less."
            // With the size, the scheduler can find a worker that has room for it.
            let summary = OutcomeHead.summary(resultBytes: bytes)
            link.conclude(attempt, .exception, .limitExceeded, detail, parts: [(.exceptionSummary, summary)])
            return nil
        }
        lastObjectNumber = lastObjectNumber == .max ? 1 : lastObjectNumber + 1
        let id = ObjectID(task: attempt.task, number: lastObjectNumber)
        let value = outcome.value(in: body)
        var reference = store.add(value, as: id, now: now)
        if payload.needsDigest { reference.digest = value.digest }
        outcome.write(body, to: link.outgoing, reference: reference)
        return reference.object
    }

    func forgetResults(of function: FunctionRow) { resultSizes.forget(function) }
}
