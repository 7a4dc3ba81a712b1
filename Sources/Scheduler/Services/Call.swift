package import TaskModel
package import Wire

/// Who holds a lock, a message or a subscription: a session, or an attempt that uses this session.
package struct Owner: Hashable, Comparable, Sendable {
    package let session: SessionID
    package let attempt: AttemptID?

    package init(_ session: SessionID, attempt: AttemptID? = nil) {
        self.session = session
        self.attempt = attempt
    }

    /// Any fixed order. The order of a set would make simulations differ from run to run.
    package static func < (left: Owner, right: Owner) -> Bool {
        left.numbers.lexicographicallyPrecedes(right.numbers)
    }
}

/// Identifies a call, also when its client repeats it at the next leader.
package struct CallID: Hashable, Comparable, Sendable {
    package let session: SessionID
    package let request: UInt64

    package static func < (left: CallID, right: CallID) -> Bool {
        (left.session.rawValue, left.request) < (right.session.rawValue, right.request)
    }
}

/// The calls of a session over one link.
package final class Caller {
    package enum Kind: Sendable {
        case client
        /// It repeats its open calls after a failover.
        case durableClient
        /// A user of the control API, whose token does not allow it to run code.
        case guest
    }

    package let session: SessionID
    package let kind: Kind
    /// The fields of its hello that its jobs take over.
    let python: String
    let cloudpickle: String
    let isInsideTask: Bool

    var open: [UInt64: Call] = [:]
    var openBytes = 0
    var isConnected = true
    private(set) var latest: UInt64 = 0
    /// The highest request whose reply is known to have arrived over this link.
    private(set) var answered: UInt64 = 0
    /// The requests from here to `latest` have all come over this link, and had no reply before.
    private var firstFresh: UInt64 = 1

    package init(
        _ session: SessionID, _ kind: Kind, python: String? = nil, cloudpickle: String? = nil,
        isInsideTask: Bool = false
    ) {
        self.isInsideTask = isInsideTask
        self.session = session
        self.kind = kind
        self.python = python ?? ""
        self.cloudpickle = cloudpickle ?? ""
    }

    /// A reply over an earlier link says nothing about the replies to the calls that are repeated now.
    func note(_ call: ServiceCall) {
        if call.answered >= firstFresh, call.answered <= latest { answered = max(answered, call.answered) }
        if call.request != latest &+ 1 { firstFresh = call.request }
        if call.received > 0 { firstFresh = call.request &+ 1 }
        latest = max(latest, call.request)
    }

    /// Nor does a reply that has overtaken others say anything about those.
    func noteOvertaking() { firstFresh = latest &+ 1 }
}

/// A call, as its service sees it.
package final class Call {
    package enum State: Sendable {
        case open
        /// It has its last reply.
        case answered
        /// Its caller has cancelled it, or its owner has ended.
        case cancelled
        /// Its link has been replaced. The client will repeat it.
        case detached
    }

    package let caller: Caller
    package let id: CallID
    package let owner: Owner
    package let verb: String
    package let name: String
    package let values: [EncodedValue]
    package let valueBytes: Int
    package internal(set) var state = State.open
    /// The items of a stream that were sent, and that are known to have arrived.
    package internal(set) var sent: UInt64
    package internal(set) var received: UInt64
    /// For its service: whether it is in a list of calls that wait for items.
    package var isListed = false
    var limit: UInt64
    let service: any HostedService
    private let arguments: NeutralValue

    init(_ call: ServiceCall, from caller: Caller, to service: any HostedService) {
        self.caller = caller
        self.service = service
        id = CallID(session: caller.session, request: call.request)
        owner = Owner(caller.session, attempt: call.attempt)
        (verb, name, arguments, values) = (call.verb, call.name, call.arguments, call.values)
        valueBytes = call.values.reduce(0) { $0 + $1.bytes.count }
        // Services compute with these as signed numbers.
        received = min(call.received, 1 << 62)
        (sent, limit) = (received, call.limit)
    }

    package var isOpen: Bool { state == .open }

    /// How many items the stream may still get.
    package var credit: Int { isOpen && limit > sent ? Int(clamping: limit - sent) : 0 }

    /// The arguments, of which the verb knows these. A caller must not think that others had an effect.
    package func arguments(_ known: String...) throws(ServiceFailure) -> Arguments {
        try arguments(among: known)
    }

    package func arguments(among known: [String]) throws(ServiceFailure) -> Arguments {
        if case .null = arguments { return Arguments(pairs: []) }
        guard case .map(let pairs) = arguments else {
            throw ServiceFailure(.invalid, "the arguments of \(verb) must be a map, not \(arguments.kind)")
        }
        for pair in pairs where !known.contains(pair.key.string ?? "") {
            let key = (pair.key.string ?? pair.key.kind).prefix(64)
            throw ServiceFailure(
                .invalid,
                "\(verb) of \(service.name) has no argument \(key); leave it out")
        }
        return Arguments(pairs: pairs)
    }

    package var unknownVerb: ServiceFailure {
        ServiceFailure(.invalid, "the service \(service.name) has no verb \(verb)")
    }
}
