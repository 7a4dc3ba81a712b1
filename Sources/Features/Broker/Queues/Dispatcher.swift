// Gives ready messages to consumers with credit, in turns, and what is left to the queue's job. It exists
// only at the leader.

import DequeModule
import HeapModule
import Services
import TaskModel
import Wire

final class Dispatcher {
    private final class Consumers {
        /// For each open stream, whether it ends with its first message.
        var isOnce: [CallID: Bool] = [:]
        var withCredit: Deque<Call> = []
    }

    /// How the job of a queue has fared lately.
    private struct Progress {
        /// The tasks that have ended in the present period of `Limits.servedAhead`, and in the one before.
        private var (period, current, previous) = (Microseconds(0), 0, 0)
        /// Why its last task could not be run.
        var trouble: String?

        mutating func count(at now: Microseconds) {
            advance(to: now)
            current += 1
            trouble = nil
        }

        mutating func ended(before now: Microseconds) -> Int {
            advance(to: now)
            return max(current, previous)
        }

        private mutating func advance(to now: Microseconds) {
            let present = now / Limits.servedAhead
            if present != period {
                (period, current, previous) = (present, 0, present == period + 1 ? current : 0)
            }
        }
    }

    private let state: QueueState
    private var progress: [ExactName: Progress] = [:]
    private var consumers: [ExactName: Consumers] = [:]
    /// Until when the jobs of these queues get no messages.
    private var pauses: [ExactName: Microseconds] = [:]

    init(_ state: QueueState) { self.state = state }

    var names: [String] { consumers.names }
    var wakeUp: Microseconds {
        pauses.isEmpty ? state.nextDue : min(state.nextDue, pauses.values.min() ?? .max)
    }

    func consumers(of name: String) -> Int { consumers[name]?.isOnce.count ?? 0 }

    func trouble(of name: String) -> String? {
        state.queues[name]?.job == nil ? nil : progress[name]?.trouble
    }

    func leads(_ host: ServiceHost) {
        state.lead()
        for owner in state.streams.keys { host.watch(owner) }
        for job in state.jobs.all {
            let queue = state.served[job.session].flatMap { state.queues[$0.queue] }
            for (sequence, id) in job.orderedRuns {
                guard let message = queue?.messages[id] else { continue }
                host.run(job, sequence: sequence, arguments: message.value.form(for: job.kind).asOnlyArgument)
            }
        }
    }

    func decide(for service: Queues, _ host: ServiceHost) {
        promote(host)
        for (name, until) in pauses where until <= host.now {
            pauses[name] = nil
            state.changed.insert(name)
        }
        if state.changed.isEmpty { return }
        for name in state.changed.sorted() {
            feedConsumers(of: name.text, for: service, host)
            feedJob(of: name.text, for: service, host)
            state.changed.remove(name)
        }
    }

    func setClockBack(by step: Microseconds) {
        pauses = pauses.mapValues { $0 - step }
        for case let queue? in state.delaying.map({ state.queues[$0] }) {
            queue.delayed = Heap(queue.delayed.unordered.map { Queue.Rank(key: $0.key - step, id: $0.id) })
        }
        if state.nextDue < .max { state.nextDue -= step }
    }

    /// Makes the delayed messages ready whose time has come.
    func promote(_ host: ServiceHost) {
        guard host.now >= state.nextDue else { return }
        state.nextDue = .max
        for name in state.delaying {
            let queue = state.queues[name] ?? Queue()
            while let rank = queue.delayed.min, rank.key <= host.now {
                _ = queue.delayed.popMin()
                queue.ready.insert(
                    Queue.Rank(key: -Int64(queue.messages[rank.id]?.priority ?? 0), id: rank.id))
                state.changed.insert(name)
            }
            state.nextDue = min(state.nextDue, queue.delayed.min?.key ?? .max)
            if queue.delayed.isEmpty { state.delaying.remove(name) }
        }
    }

    // MARK: Consumers

    func add(_ call: Call, for service: Queues, _ host: ServiceHost) throws(ServiceFailure) {
        let isOnce = try call.arguments("once").flag("once") ?? false
        if let holding = state.holdings[call.id] {
            // The call is repeated, and these were on their way when its link ended.
            let unseen = holding.ids.filter { holding.indices[$0] ?? 0 >= call.received }
            if !unseen.isEmpty {
                host.record(Change(returning: unseen, to: holding.queue, .unread), of: service)
            }
        }
        let all = consumers[call.name] ?? Consumers()
        consumers[call.name] = all
        all.isOnce[call.id] = isOnce
        changed(call, for: service, host)
    }

    func changed(_ call: Call, for service: Queues, _ host: ServiceHost) {
        relist(call)
        guard call.isOpen else { return }
        // At once, because its cancellation may follow in the same frame.
        promote(host)
        feedConsumers(of: call.name, for: service, host)
    }

    private func relist(_ call: Call) {
        guard let all = consumers[call.name] else { return }
        guard call.isOpen else {
            if call.isListed { all.withCredit.removeAll { $0 === call } }
            all.isOnce[call.id] = nil
            if all.isOnce.isEmpty { consumers[call.name] = nil }
            return
        }
        guard call.credit > 0, !call.isListed else { return }
        call.isListed = true
        all.withCredit.append(call)
        state.changed.insert(call.name.exact)
    }

    func ownerLeft(_ owner: Owner, for service: Queues, _ host: ServiceHost) {
        let reason =
            owner.attempt.map { "the task \($0.task) ended without an ack" }
            ?? "its consumer left without an ack"
        for id in (state.streams[owner] ?? []).sorted() {
            guard let holding = state.holdings[id] else { continue }
            // The others were most likely only prefetched, and must not die with a message that kills.
            let ids = holding.ids
            host.record(Change(returning: [ids[0]], to: holding.queue, .failed, reason: reason), of: service)
            guard ids.count > 1 else { continue }
            host.record(Change(returning: Array(ids[1...]), to: holding.queue, .unread), of: service)
        }
    }

    private func feedConsumers(of name: String, for service: Queues, _ host: ServiceHost) {
        guard let queue = state.queues[name], !queue.isPaused, let all = consumers[name],
            !all.withCredit.isEmpty
        else {
            return
        }
        let share = max(1, queue.ready.count / all.withCredit.count)
        while !queue.ready.isEmpty, let call = all.withCredit.popFirst() {
            call.isListed = false
            let isOnce = all.isOnce[call.id] == true
            var change = Change("deliver", name, call.id.numbers + call.owner.numbers)
            var deliveries = Deliveries()
            while deliveries.count < min(isOnce ? 1 : share, call.credit),
                deliveries.bytes < Limits.replyBytes,
                let id = queue.ready.popMin()?.id, let message = queue.messages[id]
            {
                change.numbers.append(Int64(call.sent) + Int64(deliveries.count))
                change.numbers.append(id)
                deliveries.append(id, message)
            }
            host.record(change, of: service)
            host.send(deliveries.count, deliveries.value, values: deliveries.values, to: call, isLast: isOnce)
            relist(call)
        }
    }

    // MARK: Jobs

    func taskEnded(_ task: TaskID, _ end: TaskEnd, for service: Queues, _ host: ServiceHost) {
        guard let name = state.served[task.session]?.queue,
            let id = state.jobs[task.session]?.runs[task.sequence]
        else { return }
        switch end {
        case .succeeded:
            progress[name, default: Progress()].count(at: host.now)
            host.record(Change("remove", name, [id]), of: service)
        case .failed(let why), .cancelled(let why):
            progress[name, default: Progress()].count(at: host.now)
            // A dead letter stays in its queue, and must not be tried again and again without a pause.
            let due = host.now + Limits.servingPause
            let change = Change(
                returning: [id], to: name, .dead, due: due, reason: "task \(task) failed: \(why)")
            host.record(change, of: service)
        case .notRun(let why):
            host.record(Change(returning: [id], to: name, .unread), of: service)
            pauses[name] = host.now + Limits.servingPause
            if progress[name]?.trouble == nil {
                host.warn("serve \(name)", "the messages of the served queue \(name) wait: \(why)")
            }
            progress[name, default: Progress()].trouble = why
        }
    }

    private func feedJob(of name: String, for service: Queues, _ host: ServiceHost) {
        guard let queue = state.queues[name], let job = queue.job else { return progress[name] = nil }
        guard pauses[name] == nil, !queue.isPaused else { return }
        let ahead = progress[name]?.ended(before: host.now) ?? 0
        let places = max(host.slots, 1) * job.concurrency
        let usual = min(Limits.servedPerSlot * places + ahead, Int(Limits.servedMax))
        let room = (queue.concurrency > 0 ? Int(queue.concurrency) : usual) - queue.taken
        let (first, readsPickles) = (job.nextSequence, job.kind == .python && !job.python.isEmpty)
        var bytes = state.served[job.session]?.bytes ?? 0
        var (change, values) = (Change("take", name, [job.session.number]), [EncodedValue]())
        while values.count < room, bytes < Limits.servedBytesMax, let id = queue.ready.popMin()?.id,
            let value = queue.messages[id]?.value
        {
            guard readsPickles || value.form(for: job.kind).codec != .pickle else {
                let reason = "it is pickled, and the function that serves its queue takes only neutral values"
                let due = host.now + Limits.servingPause
                host.record(Change(returning: [id], to: name, .dead, due: due, reason: reason), of: service)
                continue
            }
            change.numbers += [Int64(first) + Int64(values.count), id]
            values.append(value)
            bytes += value.bytes.count
        }
        if values.isEmpty { return }
        host.record(change, of: service)
        for (offset, value) in values.enumerated() {
            host.run(
                job, sequence: first + UInt64(offset), arguments: value.form(for: job.kind).asOnlyArgument)
        }
    }
}

/// The messages of one reply.
struct Deliveries {
    private var heads = ByteWriter()
    private var reasons: [String] = []
    private(set) var values: [EncodedValue] = []
    private(set) var bytes = 0

    var count: Int { values.count }

    var value: NeutralValue {
        guard reasons.contains(where: { !$0.isEmpty }) else { return .array([.bytes(heads.bytes)]) }
        return .array([.bytes(heads.bytes), .array(reasons.map { .string($0) })])
    }

    mutating func append(_ id: Int64, _ message: Message) {
        heads.uint64(UInt64(bitPattern: id))
        heads.uint64(UInt64(bitPattern: message.time))
        heads.uint32(UInt32(message.failures) + 1)
        heads.uint32(UInt32(bitPattern: message.priority))
        reasons.append(message.reason)
        values.append(message.value)
        bytes += message.countedBytes
    }
}

extension EncodedValue {
    /// Python never gets the neutral form of a pickle, because that would be another value.
    fileprivate func form(for kind: ExecutorKind) -> EncodedValue {
        kind == .python ? self : (try? withoutPickle()) ?? self
    }

    /// The arguments of a call with this value alone, made without decoding it.
    fileprivate var asOnlyArgument: EncodedValue {
        switch codec {
        // A list of one element.
        case .neutral: return EncodedValue(.neutral, [0x91] + bytes)
        case .raw:
            let length = [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: bytes.count >> $0) }
            return EncodedValue(.neutral, [0x91, 0xc6] + length + bytes)
        // `((value,), {})`: a pickle ends with STOP, and TUPLE1, EMPTY_DICT and TUPLE2 go before it.
        case .pickle: return EncodedValue(.pickle, bytes.dropLast() + [0x85, 0x7d, 0x86, 0x2e])
        }
    }
}
