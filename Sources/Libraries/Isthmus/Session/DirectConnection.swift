import Posix
import TaskModel
import Wire

/// A client's connection to the executor of an actor. It carries one call at a time.
///
/// Unchecked because all but `socket` is only used under the lock of the session.
final class DirectConnection: @unchecked Sendable {
    struct Call {
        let assignment: Assignment
        let sentAt: Instant
    }

    enum Reader { case nobody, caller, loop }

    /// What the scheduler has to be told, as a whole record.
    enum Answer {
        case value(ReceivedOutcome, record: [UInt8])
        case end(record: [UInt8], isBroken: Bool)
    }

    let socket: PacketSocket
    let address: DirectAddress
    var call: Call?
    /// Who notices its answer. While a caller does, the answer must not wake the client's loop too.
    var reader = Reader.nobody
    var wasAwaited = false
    /// Whether all earlier calls of this client have started.
    var isAllowed = false
    var isClosed = false
    /// Whether the message of `call` could not be written.
    var wasNotSent = false
    private(set) var lastRan = Interval.zero
    private let worker: SessionID
    /// By the numbers of function and options.
    private var offers: [UInt64: (assignment: Assignment, limits: DirectLimits)] = [:]
    private var writer = ByteWriter()
    private var buffer = [UInt8](repeating: 0, count: Limits.directMessageBytesMax)

    init(_ offer: DirectOffer) throws(PosixError) {
        let hello = offer.address.hello(offer.assignment.attempt.task.session, isPermit: false)
        socket = try PacketSocket(abstractName: offer.address.abstractName, hello: hello)
        (address, worker) = (offer.address, offer.worker)
    }

    func take(_ offer: DirectOffer) {
        if offers.count >= Limits.directOffersKeptMax { offers = [:] }
        let numbers = UInt64(offer.assignment.function) << 32 | UInt64(offer.options)
        offers[numbers] = (offer.assignment, offer.limits)
        if buffer.count < offer.limits.messageBytes {
            buffer = [UInt8](repeating: 0, count: offer.limits.messageBytes)
        }
        isAllowed = true
    }

    /// Returns false if the call has to go through the scheduler.
    /// - Parameter isDeferred: whether the caller writes `message` itself, once it holds no lock. The
    ///   executor that it wakes often takes the processor at once, and other callers would wait for the lock.
    func send(_ task: Submitted, _ arguments: [UInt8], within wanted: DirectLimits, isDeferred: Bool) -> Bool
    {
        guard isAllowed, call == nil, let offer = offers[UInt64(task.function) << 32 | UInt64(task.options)]
        else { return false }
        var (assignment, limits) = offer
        if wanted == .call { limits = .call }
        guard arguments.count < limits.payloadBytes else { return false }
        let id = TaskID(session: assignment.attempt.task.session, sequence: task.sequence)
        assignment.attempt = AttemptID(task: id, number: 1)
        writer.removeAll()
        let body = writer.beginRecord(.assign, flags: limits.rawValue)
        writer.assignmentHead(assignment)
        writer.inlinePayload(.neutral, arguments)
        writer.endRecord(body)
        guard isDeferred || socket.send(writer.bytes) else { return false }
        call = Call(assignment: assignment, sentAt: MonotonicClock.now)
        wasAwaited = false
        return true
    }

    var message: [UInt8] { writer.bytes }

    /// Another call goes through the scheduler, where it waits for the answer to the present one.
    func hurry() {
        guard exchange(&isAllowed, with: false), call != nil else { return }
        // If it fails, the end of the connection is the answer.
        _ = socket.send([0])
    }

    /// Nil if no answer has arrived.
    /// - Parameter isLastChance: whether the executor must not answer later.
    func receive(isLastChance: Bool) -> Answer? {
        guard let call else { return nil }
        if isLastChance { socket.endInput() }
        let received = socket.receive(into: &buffer)
        if received == .wouldBlock, !isLastChance { return nil }
        // The worker is asked about a call whose answer cannot be read.
        if case .bytes(let count) = received, let answer = try? decode(Array(buffer[..<count])) {
            return answer
        }
        return .end(
            record: DirectEnd(call.assignment, worker: worker, mayHaveBegun: !wasNotSent).record,
            isBroken: true)
    }

    private func decode(_ record: [UInt8]) throws(WireError) -> Answer {
        var body = unsafe ByteReader(record.span.bytes)
        guard try body.recordHeader().type == .workerFinished else {
            return .end(record: record, isBroken: false)
        }
        var head = try OutcomeHead(decoding: &body)
        var parts: [ReceivedOutcome.Part] = []
        for _ in 0..<head.parts {
            let part = try body.outcomePart()
            if parts.isEmpty { head.cpu = part.cpu }
            let bytes = NeutralBuffer.array(Array(record[part.payload.inline]))
            parts.append(ReceivedOutcome.Part(kind: part.kind, codec: part.payload.codec, bytes: bytes))
        }
        lastRan = .microseconds(Int64(head.ranMicroseconds))
        let detail = String(decoding: record[head.detail], as: UTF8.self)
        return .value(
            ReceivedOutcome(head: head, backend: "native", detail: detail, parts: parts, isLeft: false),
            record: record)
    }
}
