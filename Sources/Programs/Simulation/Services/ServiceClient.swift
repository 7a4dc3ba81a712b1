import Services
import TaskModel
import Wire

/// A client with one session, which follows "Records" in docs/internals/services.md.
final class ServiceClient: FailoverPeer {
    let session: SessionID
    let isDurable: Bool
    private(set) var hasLeft = false
    /// What the auditor knows: how often a leader has given it up.
    var losses = 0

    private unowned let world: ServiceWorld
    private let link: PeerLink
    private var incarnation: UInt64?
    private var open: [SimulatedCall] = []
    private var (lastRequest, answered) = (UInt64(0), UInt64(0))
    /// Whether it still has to put a value. With one, its session is kept when it is given up.
    private var owesValue: Bool
    /// The protocol allows both the old and the present value of `answered` in a repeated call.
    private let repeatsVerbatim: Bool

    init(isDurable: Bool, world: ServiceWorld) {
        self.world = world
        self.isDurable = isDurable
        session = SessionID(world.newNumber())
        (owesValue, repeatsVerbatim) = (isDurable && world.random.happens(600), world.random.happens(500))
        link = PeerLink(.client, world: world)
        link.peer = self
        link.search(after: .microseconds(1))
        world.referee.clients[session] = self
    }

    /// Whether its session has ended, even if it does not know that yet.
    var isGone: Bool { hasLeft || !isDurable && link.isOpen && link.epoch.rawValue != world.redis.epoch }
    var unanswered: String? { hasLeft ? nil : open.first.map { "\($0)" } }

    // MARK: Calls

    func begin(_ call: SimulatedCall) {
        if hasLeft { return }
        lastRequest += 1
        (call.record.request, call.record.answered) = (lastRequest, answered)
        world.note("\(call) is made: \(call.record.arguments.brief) \(call.record.values.map(\.label))")
        open.append(call)
        send(call)
    }

    /// Lets a stream have this many items beyond those that have arrived.
    func demand(_ items: Int, of call: SimulatedCall) {
        guard call.isOpen, !call.isCancelled else { return }
        call.record.limit = max(call.record.limit, call.record.received + UInt64(items))
        sendDemand(call)
    }

    func cancel(_ call: SimulatedCall) {
        guard call.isOpen, !call.isCancelled else { return }
        world.note("\(call) is cancelled")
        call.isCancelled = true
        sendDemand(call)
    }

    private func send(_ call: SimulatedCall) {
        call.losses = losses
        write(.call, flags: call.record.flags) { writer in
            world.attempt { try call.record.encode(into: &writer) }
        }
    }

    private func sendDemand(_ call: SimulatedCall) {
        let demand = ServiceDemand(
            request: call.record.request, received: call.record.received,
            limit: call.isCancelled ? 0 : call.record.limit)
        write(.demand) { demand.encode(into: &$0) }
    }

    /// What is written at one instant shares a frame.
    private func write(_ type: RecordType, flags: UInt8 = 0, _ body: (inout ByteWriter) -> Void) {
        link.write(type, flags: flags, body)
        world.plan(after: .zero) { [link] in link.flush() }
    }

    func take(_ received: LineRecord) throws {
        switch received.record.type {
        case .accepted: owesValue = false
        case .outcome: return
        case .reply:
            take(
                try received.read { body, _ in try ServiceReply(decoding: &body, flags: received.record.flags)
                })
        case let type: throw WireError("a client gets a record of type \(type)")
        }
    }

    private func take(_ reply: ServiceReply) {
        guard let index = open.firstIndex(where: { $0.record.request == reply.request }) else {
            return world.expect(false, "\(session) gets a reply to the closed call \(reply.request)")
        }
        let call = open[index]
        world.note("\(call) gets \(reply.value.brief) \(reply.values.map(\.label))")
        answered = max(answered, reply.request)
        world.expect(
            reply.values.isEmpty || call.record.verb == "result" || call.record.received < call.record.limit,
            "\(call) gets items without credit")
        call.record.received += reply.items
        if !reply.hasMore { open.remove(at: index).isOpen = false }
        switch reply.failure {
        case nil: break
        case .cancelled:
            world.met(.callCancelled)
            if !call.isCancelled { world.referee.expectEnded(call, "\(call) is cancelled without a reason") }
        case .limit where world.setting.hasLittleRoom: world.met(.roomUsedUp)
        case .full: world.met(.queueFull)
        case .lost: world.met(.holdingLost)
        case _: world.expect(false, "\(call) is refused: \(reply.value.brief)")
        }
        call.onReply(call, reply)
    }

    // MARK: The session

    func hello() -> (session: SessionID, fields: [Field]) {
        (
            session,
            [Field("python", .string("3.11"))] + (isDurable ? [] : [Field("durability", .string("none"))])
        )
    }

    func welcomed(_ welcome: Handshake) {
        let new = welcome.fields["incarnation"]?.unsigned
        world.note("client \(session) is welcome in epoch \(welcome.epoch.rawValue)")
        if let incarnation, new != incarnation {
            world.expect(losses > 0, "the session \(session) is gone, and its client was never given up")
            return leave()
        }
        let isBack = incarnation != nil
        incarnation = new
        if owesValue {
            link.write(.submit, flags: Wire.Submission.isValue) { writer in
                writer.submissionHead(
                    sequence: 1, function: 0, options: 0, kind: .python, parent: nil, dependencies: [])
                writer.number(0)
            }
        }
        for call in open {
            if isBack { world.met(call.record.received > 0 ? .streamRepeated : .callRepeated) }
            if isBack, call.losses != losses { world.met(.returnedAfterLoss) }
            if !repeatsVerbatim { call.record.answered = answered }
            send(call)
            if call.isCancelled { sendDemand(call) }
            if world.random.happens(300) { link.flush() }
        }
    }

    func disconnected() {
        guard !isDurable else { return }
        hasLeft = true
        world.plan(after: .zero) { [link] in link.cut() }
    }

    func leave() {
        if hasLeft { return }
        world.note("client \(session) leaves")
        hasLeft = true
        link.sayGoodbye()
    }

    /// - Parameter time: nil if it has crashed.
    func cutOff(for time: Interval?) {
        world.note("client \(session) " + (time == nil ? "crashes" : "is cut off"))
        link.cut()
        guard let time, isDurable else { return hasLeft = true }
        link.search(after: time)
    }
}
