// A topic exists while it has subscribers. It has one log for all of them, whose messages are numbered by
// their *position*. A subscriber is only a position, so a slow one takes no memory of its own.
//
// The items of a subscriber's stream are its confirmation and then all positions from its start, sent or
// missed. So the number of items that it has received says where it goes on after a failover.
//
//     change        numbers
//     subscribe     call, start, whether publishers wait for it, owner
//     unsubscribe   call
//     publish       the first position that is kept; the values are appended

import DequeModule
import Services
import TaskModel
import Wire

final class Topics: HostedService {
    private enum WhenSlow: String, CaseIterable { case drop, wait }

    private final class Subscriber {
        let id: CallID
        let owner: Owner
        let start: Int64
        let holdsBack: Bool
        /// Nil while its client is away.
        var call: Call?

        init(_ id: CallID, _ owner: Owner, start: Int64, holdsBack: Bool) {
            (self.id, self.owner, self.start, self.holdsBack) = (id, owner, start, holdsBack)
        }

        /// The first position that it may lack.
        var needs: Int64 { start + max(Int64(call?.received ?? 0) - 1, 0) }
    }

    private final class Topic {
        var first: Int64 = 0
        var log: Deque<EncodedValue> = []
        var bytes = 0
        var subscribers: [Subscriber] = []
        /// Calls of `publish` that wait for room.
        var waiting: Deque<Call> = []

        var end: Int64 { first + Int64(log.count) }
    }

    let name = "topics"
    private(set) var bytes = 0
    private(set) var wakeUp = Microseconds.max
    private var topics: [ExactName: Topic] = [:]
    private var subscriptions: [Owner: [CallID: String]] = [:]
    /// The topics for which `decide` may have something to do.
    private var active: Set<ExactName> = []

    func call(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        switch call.verb {
        case "publish":
            _ = try call.arguments()
            guard let topic = topics[call.name] else { return host.finish(call, .int(0), recording: nil) }
            try host.checkSize(call.countedBytes)
            if !topic.waiting.isEmpty || !publish(call, topic, host) { topic.waiting.append(call) }
            active.insert(call.name.exact)
        case "subscribe": try subscribe(call, host)
        case "list": try host.list(call, names: topics.names, describe: describe)
        default: throw call.unknownVerb
        }
    }

    func changed(_ call: Call, _ host: ServiceHost) {
        guard let topic = topics[call.name] else { return }
        active.insert(call.name.exact)
        guard call.verb == "subscribe" else { return topic.waiting.removeAll { !$0.isOpen } }
        if call.state == .cancelled { unsubscribe(call.id, from: call.name, host) }
    }

    func ownerLeft(_ owner: Owner, _ host: ServiceHost) {
        for (id, name) in (subscriptions[owner] ?? [:]).sorted(by: { $0.key < $1.key }) {
            unsubscribe(id, from: name, host)
        }
    }

    func leads(_ host: ServiceHost) {
        for owner in subscriptions.keys { host.watch(owner) }
    }

    func decide(_ host: ServiceHost) {
        wakeUp = .max
        if active.isEmpty { return }
        for name in active.sorted().map(\.text) {
            guard let topic = topics[name] else { continue }
            let needed = min(topic.subscribers.map(\.needs).min() ?? topic.end, topic.end)
            if needed > topic.first { host.record(Change("publish", name, [needed]), of: self) }
            while let call = topic.waiting.first, publish(call, topic, host) { topic.waiting.removeFirst() }
            for subscriber in topic.subscribers { send(topic, to: subscriber, host) }
        }
        active = active.filter { topics[$0]?.waiting.isEmpty == false }
        if !active.isEmpty { wakeUp = host.now + Limits.roomCheckInterval }
    }

    private func subscribe(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let policy = try call.arguments("when_slow").choice("when_slow", of: WhenSlow.self) ?? .drop
        if subscriptions[call.owner]?[call.id] == nil {
            guard call.received == 0 else {
                throw ServiceFailure(
                    .lost, "this client was away for so long that its subscription ended; subscribe again")
            }
            try host.checkRoom(for: Limits.serviceRowBytes)
            let numbers = call.id.numbers + [topics[call.name]?.end ?? 0, policy == .wait ? 1 : 0]
            host.record(Change("subscribe", call.name, numbers + call.owner.numbers), of: self)
        }
        for subscriber in topics[call.name]?.subscribers ?? [] where subscriber.id == call.id {
            subscriber.call = call
        }
        if call.sent == 0 { host.send(1, .int(0), values: [], to: call) }
        active.insert(call.name.exact)
    }

    private func unsubscribe(_ id: CallID, from name: String, _ host: ServiceHost) {
        guard let topic = topics[name], topic.subscribers.contains(where: { $0.id == id }) else { return }
        host.record(Change("unsubscribe", name, id.numbers), of: self)
        active.insert(name.exact)
        guard topic.subscribers.isEmpty else { return }
        for call in topic.waiting where call.isOpen { host.finish(call, .int(0), recording: nil) }
    }

    /// Makes room at the cost of subscribers that allow it. Returns false if that is not enough.
    private func publish(_ call: Call, _ topic: Topic, _ host: ServiceHost) -> Bool {
        var (dropped, freed) = (0, 0)
        var kept: Int64?
        while topic.log.count - dropped + call.values.count > Limits.topicMessagesMax
            || topic.bytes - freed + call.countedBytes > Limits.topicBytesMax
            || !host.hasRoom(for: call.countedBytes - freed)
        {
            guard dropped < topic.log.count else {
                // A batch that is larger than the log has the log to itself.
                if host.hasRoom(for: call.countedBytes - freed) { break }
                host.warn("room", "a publisher waits: \(host.lackOfRoom.message)")
                return false
            }
            let bound = kept ?? topic.subscribers.filter(\.holdsBack).map(\.needs).min() ?? .max
            kept = bound
            guard topic.first + Int64(dropped) < bound else { return false }
            freed += topic.log[dropped].countedBytes
            dropped += 1
        }
        let change = Change("publish", call.name, [topic.first + Int64(dropped)], values: call.values)
        host.finish(call, NeutralValue(topic.subscribers.count), recording: change)
        return true
    }

    private func send(_ topic: Topic, to subscriber: Subscriber, _ host: ServiceHost) {
        guard let call = subscriber.call else { return }
        while call.credit > 0 {
            let next = subscriber.start + Int64(call.sent) - 1
            guard next < topic.end else { return }
            let missed = Int(max(topic.first - next, 0))
            var (values, size) = ([EncodedValue](), 0)
            for value in topic.log[Int(max(next - topic.first, 0))...].prefix(call.credit) {
                if size >= Limits.replyBytes { break }
                values.append(value)
                size += value.countedBytes
            }
            host.send(missed + values.count, NeutralValue(missed), values: values, to: call)
        }
    }

    func apply(_ change: Change) throws(WireError) {
        var reader = ChangeReader(change)
        switch change.kind {
        case "subscribe":
            let (id, start, holdsBack) = (try reader.callID(), try reader.number(), try reader.number() != 0)
            let subscriber = Subscriber(id, try reader.owner(), start: start, holdsBack: holdsBack)
            let topic = topics[change.name] ?? Topic()
            topic.subscribers.append(subscriber)
            topics[change.name] = topic
            subscriptions[subscriber.owner, default: [:]][id] = change.name
            bytes += Limits.serviceRowBytes
        case "unsubscribe":
            let id = try reader.callID()
            guard let topic = topics[change.name],
                let index = topic.subscribers.firstIndex(where: { $0.id == id })
            else { throw change.misfit }
            let owner = topic.subscribers.remove(at: index).owner
            subscriptions[owner]?[id] = nil
            if subscriptions[owner]?.isEmpty == true { subscriptions[owner] = nil }
            bytes -= Limits.serviceRowBytes + (topic.subscribers.isEmpty ? topic.bytes : 0)
            if topic.subscribers.isEmpty { topics[change.name] = nil }
        case "publish":
            let first = try reader.number()
            guard let topic = topics[change.name], first >= topic.first else { throw change.misfit }
            let dropped = min(Int(first - topic.first), topic.log.count)
            let growth =
                change.values.reduce(0) { $0 + $1.countedBytes }
                - topic.log.prefix(dropped).reduce(0) { $0 + $1.countedBytes }
            topic.log.removeFirst(dropped)
            topic.log.append(contentsOf: change.values)
            (topic.first, topic.bytes, bytes) = (first, topic.bytes + growth, bytes + growth)
        default: throw change.unknownKind
        }
    }

    func snapshot(_ write: (Change) -> Void) {
        for (name, topic) in topics.byName {
            for subscriber in topic.subscribers {
                let numbers = subscriber.id.numbers + [subscriber.start, subscriber.holdsBack ? 1 : 0]
                write(Change("subscribe", name, numbers + subscriber.owner.numbers))
            }
            var (change, size) = (Change("publish", name, [topic.first]), 0)
            for value in topic.log {
                change.values.append(value)
                size += value.countedBytes
                guard size >= Limits.replyBytes else { continue }
                write(change)
                (change.values, size) = ([], 0)
            }
            write(change)
        }
    }

    private func describe(_ name: String) -> NeutralValue? {
        guard let topic = topics[name] else { return nil }
        return NeutralValue(pairs: [
            "name": .string(name), "subscribers": NeutralValue(topic.subscribers.count),
            "kept": NeutralValue(topic.log.count),
            "bytes": NeutralValue(topic.bytes - topic.log.count * Limits.messageOverheadBytes),
            "waiting_publishes": NeutralValue(topic.waiting.count),
        ])
    }
}

extension EncodedValue {
    var countedBytes: Int { bytes.count + Limits.messageOverheadBytes }
}

extension Call {
    /// What its values take as messages.
    var countedBytes: Int { valueBytes + values.count * Limits.messageOverheadBytes }
}
