// One topic. Its messages are stored once and in each publisher's order. A subscriber gets all from its
// subscription on, or is told exactly how many it has missed.

import Services
import TaskModel
import Wire

final class TopicWorkload: ServiceWorkload {
    unowned let owner: ServicesWorkload
    private var publishers: [UInt64: SessionID] = [:]
    /// The labels in the order of the store, and the last one of each publisher.
    private var log: [UInt64] = []
    private var lastOf: [SessionID: UInt64] = [:]
    /// Where the log ended when the store got a subscription, by its session and request.
    private var starts: [[Int64]: Int] = [:]
    private var subscriptions: [SimulatedCall] = []
    /// Those that were confirmed.
    private var possessions: [(call: SimulatedCall, Possession)] = []
    private var publishes: [SimulatedCall] = []

    init(_ owner: ServicesWorkload) { self.owner = owner }

    func act(as user: ServiceUser) {
        if subscriptions.isEmpty || world.random.happens(200) {
            subscribe(as: user)
        } else {
            publish(as: user)
        }
    }

    private func publish(as user: ServiceUser) {
        let labels = (0..<world.random.number(1...8)).map { _ in world.newNumber() }
        for label in labels { publishers[label] = user.client.session }
        let audience = possessions
        let call = user.call("topics", "publish", "news", values: labels.map { EncodedValue(label: $0) }) {
            [self] _, reply in
            let isHeard = audience.contains { !$0.call.isCancelled && owner.auditor.isCertain($0.1) }
            guard !reply.isError, isHeard || reply.value.number > 0 else { return }
            world.expect(labels.allSatisfy(log.contains), "the confirmed messages \(labels) are not stored")
        }
        publishes.append(call)
    }

    func stored(_ change: Change, of service: String) {
        guard service == "topics" else { return }
        if change.kind == "subscribe" { starts[Array(change.numbers.prefix(2))] = log.count }
        for label in change.values.map(\.label) {
            guard let publisher = publishers[label] else { continue }
            let last = lastOf.updateValue(label, forKey: publisher) ?? 0
            world.expect(label > last, "the message \(label) is published twice, or out of order")
            log.append(label)
        }
    }

    private func subscribe(as user: ServiceUser) {
        let (holdsBack, window) = (world.random.happens(300), world.random.number(1...10))
        let call = user.call(
            "topics", "subscribe", "news", ["when_slow": .string(holdsBack ? "wait" : "drop")], limit: window,
            acquires: true
        ) { [self] call, reply in
            if reply.failure == .lost, !call.isCancelled,
                let held = possessions.first(where: { $0.call === call })
            {
                owner.auditor.expectEnded(held.1, "\(call) has lost its subscription without a reason")
            }
            if reply.isError { return }
            world.plan(after: owner.aWhile()) { user.client.demand(window, of: call) }
            if call.record.received == 1 { return possessions.append((call, Possession(call))) }
            let end = position(of: call)
            world.count(service: reply.value.number > 0 ? .messageMissed : .messageHeard)
            world.expect(
                reply.value.number == 0 || !holdsBack, "\(call) misses messages, and publishers wait for it")
            world.expect(
                reply.items == UInt64(reply.value.number) + UInt64(reply.values.count) && end <= log.count
                    && log[..<end].suffix(reply.values.count) == reply.values.map(\.label)[...],
                "\(call) gets the wrong messages, or the wrong number of missed ones")
        }
        subscriptions.append(call)
        if world.random.happens(200) { world.plan(after: owner.aWhile()) { call.cancel() } }
    }

    /// The first place in the log of which a subscriber has not heard.
    private func position(of call: SimulatedCall) -> Int {
        let start = starts[[call.owner.client.session.number, Int64(call.record.request)]]
        world.expect(start != nil, "\(call) is confirmed, and the store does not have it")
        return (start ?? 0) + Int(call.record.received) - 1
    }

    var debt: String? {
        let behind = possessions.lazy.map(\.call).first {
            $0.isAwaited && self.position(of: $0) < self.log.count
        }
        if let behind { return "\(behind) never gets all messages" }
        return publishes.first(where: \.isAwaited).map { "\($0) waits for ever" }
    }

    func clear(as user: ServiceUser) {
        for call in subscriptions { call.cancel() }
    }
}
