internal import ControlAPI
internal import GRPCCore
internal import SwiftProtobuf
internal import TaskModel
internal import Wire

/// One call of `Consume`. Requests and responses have a task each, so that acks take effect while a caller
/// that is behind with reading holds up the responses.
actor Consumer {
    typealias Requests = RPCAsyncSequence<Isthmus_Broker_V1_ConsumeRequest, any Error>
    typealias Responses = RPCWriter<Isthmus_Broker_V1_ConsumeResponse>

    private let conversation: Conversation
    private var open = Isthmus_Broker_V1_Open()
    private var form = ValueForm.json
    /// The number of the request `consume`; 0 until the caller has sent `open`.
    private var stream: UInt64 = 0
    /// The messages that the caller has been given, and has not acknowledged or rejected.
    private var held: Set<UInt64> = []
    /// How many messages have arrived, how many of them are settled, and how many of those were unreadable.
    private var (received, settled, unreadable) = (UInt64(0), UInt64(0), UInt64(0))
    private var granted: UInt64 = 0
    /// The ids of the caller's acks and nacks that are not confirmed, by request.
    private var unconfirmed: [UInt64: [UInt64]] = [:]
    private var unconfirmedIds = 0
    /// The nacks of this actor's own that are not answered. The call must not end before they take effect.
    private var ownRequests: Set<UInt64> = []
    private var requestsHaveEnded = false
    private var deliveriesHaveEnded = false

    init(_ conversation: Conversation) { self.conversation = conversation }

    func serve(_ requests: Requests, _ responses: Responses) async throws {
        try await withThrowingTaskGroup(of: Bool.self) { tasks in
            tasks.addTask {
                for try await request in requests { try await self.handle(request) }
                return await self.endRequests()
            }
            tasks.addTask {
                while try await self.forward(try await self.conversation.nextReply(), to: responses) {}
                return true
            }
            defer { tasks.cancelAll() }
            while try await tasks.next() == false {}
        }
    }

    // MARK: Requests

    private func handle(_ request: Isthmus_Broker_V1_ConsumeRequest) throws(RPCError) {
        switch (request.kind, stream) {
        case (.open(let open)?, 0): try start(open)
        case (.ack(let ack)?, 1...):
            try settle(ack.ids, "ack", .named(["ids": Self.list(ack.ids)]))
        case (.nack(let nack)?, 1...):
            let arguments = NeutralValue.named([
                "ids": Self.list(nack.ids), "delay_us": NeutralValue(nack.delayUs),
                "reason": nack.reason.isEmpty ? nil : .string(nack.reason), "dead": .bool(nack.dead),
                "unread": .bool(nack.unread),
            ])
            try settle(nack.ids, "nack", arguments)
        default:
            throw RPCError(
                code: .invalidArgument,
                message: "the first request of Consume must be `open`, and all others `ack` or `nack`")
        }
    }

    private func start(_ request: Isthmus_Broker_V1_Open) throws(RPCError) {
        guard request.prefetch <= Limits.brokerPrefetchMax else {
            throw .wrong("prefetch", "\(request.prefetch)", expected: "at most \(Limits.brokerPrefetchMax)")
        }
        (open, form) = (request, try ValueForm(request.form))
        granted = credit
        stream = conversation.call("queues", "consume", open.queue, limit: granted)
    }

    private func settle(_ ids: [UInt64], _ verb: String, _ arguments: NeutralValue) throws(RPCError) {
        guard !ids.isEmpty else {
            throw RPCError(code: .invalidArgument, message: "`\(verb).ids` is empty; give at least one")
        }
        unconfirmedIds += ids.count
        guard unconfirmedIds <= Limits.brokerUnconfirmedIdsMax else {
            throw RPCError(
                code: .resourceExhausted,
                message: "more than \(Limits.brokerUnconfirmedIdsMax) ids wait for their confirmations; read "
                    + "the responses of Consume")
        }
        unconfirmed[conversation.call("queues", verb, open.queue, arguments)] = ids
        for id in ids where held.remove(id) != nil { settled += 1 }
        grantCredit()
    }

    /// Returns whether the call is over. Otherwise the end of the stream of deliveries will follow.
    private func endRequests() -> Bool {
        requestsHaveEnded = true
        if stream == 0 { return true }
        conversation.demand(stream, received: received, limit: 0)
        return false
    }

    private var credit: UInt64 {
        let byPrefetch = settled + UInt64(max(open.prefetch, 1))
        guard open.maxMessages > 0 else { return byPrefetch }
        return min(byPrefetch - unreadable, open.maxMessages) + unreadable
    }

    private func grantCredit() {
        guard credit > granted, !requestsHaveEnded else { return }
        granted = credit
        conversation.demand(stream, received: received, limit: granted)
    }

    private static func list(_ ids: [UInt64]) -> NeutralValue { .array(ids.map { NeutralValue($0) }) }

    // MARK: Responses

    /// Returns whether more is to come.
    private func forward(_ reply: ServiceReply, to responses: Responses) async throws -> Bool {
        if reply.request == stream {
            deliveriesHaveEnded = !reply.hasMore
            if !(requestsHaveEnded && reply.errorCode == "cancelled") {
                try await deliver(try reply.checked(), to: responses)
            }
        } else if let ids = unconfirmed.removeValue(forKey: reply.request) {
            unconfirmedIds -= ids.count
            let isLost = reply.errorCode == "lost"
            if !isLost { _ = try reply.checked() }
            try await responses.write(.with { $0.confirmation = .with { ($0.ids, $0.lost) = (ids, isLost) } })
        } else {
            ownRequests.remove(reply.request)
            _ = try reply.checked()
        }
        return !(deliveriesHaveEnded && unconfirmed.isEmpty && ownRequests.isEmpty)
    }

    private func deliver(_ reply: ServiceReply, to responses: Responses) async throws {
        received += reply.items
        let headers = try DeliveryHeader.all(in: reply.value)
        for (index, (header, payload)) in zip(headers, reply.values).enumerated() {
            // The caller could not acknowledge them any more.
            if requestsHaveEnded { return reject(headers[index...].map(\.id), as: "unread") }
            let value = form.value(of: payload)
            // A dead letter cannot become one again, so the caller has to decide about it.
            if let why = value.whyUnreadable, !open.queue.hasSuffix(".dead") {
                reject([header.id], as: "dead", reason: "a gRPC consumer could not read it: \(why)")
                (settled, unreadable) = (settled + 1, unreadable + 1)
                grantCredit()
                continue
            }
            held.insert(header.id)
            let delivery = Isthmus_Broker_V1_Delivery.with {
                ($0.id, $0.value, $0.deliveries) = (header.id, value, header.deliveries)
                ($0.priority, $0.timeUs, $0.reason) = (header.priority, header.time, header.reason ?? "")
            }
            try await responses.write(.with { $0.delivery = delivery })
        }
    }

    private func reject(_ ids: [UInt64], as flag: String, reason: String? = nil) {
        let arguments = NeutralValue.named([
            "ids": Self.list(ids), flag: .bool(true), "reason": reason.map(NeutralValue.string),
        ])
        ownRequests.insert(conversation.call("queues", "nack", open.queue, arguments))
    }
}
