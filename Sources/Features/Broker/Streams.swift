// Passes the items that a task yields to the client that reads them. Nothing is recorded: a stream consists
// of open calls, which their clients repeat after a failover. A `write` stays open until the reader has
// *taken* its items, so the producer knows how far it is ahead, and the next leader gets what the reader
// lacks. Items are numbered, and the reader's `received` says where the stream goes on.

import DequeModule
import Services
import TaskModel
import Wire

extension Limits {
    /// The limit of a `read` is the number of items that were taken, plus this. It is far above what a
    /// producer lets itself be ahead, so that items need not wait here.
    static let streamItemsAhead = 65_536
    /// How long a producer waits after its reader has gone. The reader has also cancelled the task, and that
    /// should arrive first: otherwise it would interrupt the generator's clean-up.
    static let abandonedStreamDelay: Microseconds = 500_000
    /// How long a new leader waits for readers, which is how long a durable client tries to return.
    static let streamReaderPatience: Microseconds = 180_000_000
}

final class Streams: HostedService {
    private struct Write {
        let call: Call
        let first: UInt64
        /// The producer's digest of all items up to the last of this write, if the stream may resume.
        let digest: Int64?

        var end: UInt64 { first + UInt64(call.values.count) }
    }

    private final class Stream {
        var reader: Call?
        /// The latest attempt that has called. Earlier ones are refused.
        var attempt: UInt32 = 0
        var unsent: Deque<Write> = []
        var untaken: Deque<Write> = []
        var syncs: [Call] = []
        /// The write that was sent last. A later attempt compares its digest with its own.
        var last: (digest: Int64?, end: UInt64, attempt: UInt32)?

        var calls: [Call] { (untaken + unsent).map(\.call) + syncs }
    }

    let name = "streams"
    /// The items count as open calls of their producer.
    let bytes = 0
    private var streams: [ExactName: Stream] = [:]
    /// When the streams without a reader end.
    private var deadlines: [ExactName: Microseconds] = [:]
    private(set) var wakeUp = Microseconds.max
    /// The streams whose readers are about to repeat their calls over another link.
    private var detached: [Owner: Set<ExactName>] = [:]
    /// Until then, readers of the last leader may return. These sessions have.
    private var patienceEnd: Microseconds = 0
    private var returned: Set<SessionID> = []

    func call(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        switch call.verb {
        case "read":
            _ = try call.arguments()
            let stream = streams[call.name] ?? Stream()
            guard stream.reader == nil else { throw ServiceFailure(.invalid, "a stream has only one reader") }
            (stream.reader, streams[call.name], deadlines[call.name]) = (call, stream, nil)
            detached[call.owner]?.remove(call.name.exact)
            if host.now < patienceEnd { returned.insert(call.id.session) }
        case "write":
            let arguments = try call.arguments("first", "digest")
            guard let first = try arguments.number("first", in: 0...(1 << 62)),
                (1...Limits.streamItemsAhead).contains(call.values.count)
            else {
                throw ServiceFailure(.invalid, "write needs first, and 1 to \(Limits.streamItemsAhead) items")
            }
            let write = Write(call: call, first: UInt64(first), digest: try arguments.number("digest"))
            try stream(ofProducer: call, host).unsent.append(write)
        case "sync":
            _ = try call.arguments()
            try stream(ofProducer: call, host).syncs.append(call)
        case "list": return try host.list(call, names: streams.names, describe: describe)
        default: throw call.unknownVerb
        }
        advance(call.name, host)
    }

    func changed(_ call: Call, _ host: ServiceHost) {
        guard let stream = streams[call.name] else { return }
        if call === stream.reader, !call.isOpen {
            stream.reader = nil
            if call.state == .detached {
                detached[call.owner, default: []].insert(call.name.exact)
            } else {
                end(call.name, at: host.now + Limits.abandonedStreamDelay)
            }
        } else if !call.isOpen {
            stream.unsent.removeAll { !$0.call.isOpen }
            stream.untaken.removeAll { !$0.call.isOpen }
            stream.syncs.removeAll { !$0.isOpen }
        }
        advance(call.name, host)
    }

    func ownerLeft(_ owner: Owner, _ host: ServiceHost) {
        for name in detached.removeValue(forKey: owner) ?? [] {
            end(name.text, at: host.now + Limits.abandonedStreamDelay)
        }
    }

    func clockWasSetBack(by step: Microseconds, _ host: ServiceHost) {
        patienceEnd -= step
        deadlines = deadlines.mapValues { $0 - step }
        wakeUp = deadlines.values.min() ?? .max
    }

    func leads(_ host: ServiceHost) { patienceEnd = host.now + Limits.streamReaderPatience }

    func decide(_ host: ServiceHost) {
        if host.now >= patienceEnd, !returned.isEmpty { returned = [] }
        guard host.now >= wakeUp else { return }
        for name in deadlines.filter({ $0.value <= host.now }).keys.sorted() {
            deadlines[name] = nil
            let calls = streams.removeValue(forKey: name)?.calls ?? []
            fail(calls, "nobody reads this stream any more", host)
        }
        wakeUp = deadlines.values.min() ?? .max
    }

    private func stream(ofProducer call: Call, _ host: ServiceHost) throws(ServiceFailure) -> Stream {
        guard let attempt = call.owner.attempt else {
            throw ServiceFailure(.invalid, "only a task can \(call.verb) a stream")
        }
        let stream = streams[call.name] ?? Stream()
        if streams.updateValue(stream, forKey: call.name.exact) == nil {
            // The reader is the client that has submitted the task, and it calls before it submits.
            let patience = returned.contains(attempt.task.session) ? 0 : patienceEnd
            end(call.name, at: max(host.now + Limits.abandonedStreamDelay, patience))
        }
        let replaced = "a later attempt of this task has taken over its stream"
        guard attempt.number >= stream.attempt else { throw ServiceFailure(.lost, replaced) }
        if attempt.number > stream.attempt {
            fail(stream.calls, replaced, host)
            (stream.attempt, stream.unsent, stream.untaken, stream.syncs) = (attempt.number, [], [], [])
        }
        return stream
    }

    /// Sends what may be sent, and answers the calls whose wait is over.
    private func advance(_ name: String, _ host: ServiceHost) {
        guard let stream = streams[name], let reader = stream.reader, reader.isOpen else { return }
        while let write = stream.unsent.first, write.call.isOpen {
            guard write.first <= reader.sent else {
                let problem = "the items \(reader.sent) to \(write.first - 1) of the stream were lost"
                streams[name] = nil
                return fail(stream.calls + [reader], problem, host)
            }
            // The reader may have got some of them from the last leader.
            let values = write.call.values.dropFirst(Int(clamping: reader.sent - write.first))
            guard values.count <= reader.credit else { break }
            if !values.isEmpty { host.send(values.count, .null, values: Array(values), to: reader) }
            stream.last = (write.digest, write.end, stream.attempt)
            stream.untaken.append(stream.unsent.removeFirst())
        }
        let limit = reader.sent + UInt64(reader.credit)
        while let write = stream.untaken.first, write.end + UInt64(Limits.streamItemsAhead) <= limit {
            stream.untaken.removeFirst()
            if write.call.isOpen { host.answer(write.call, .null) }
        }
        guard stream.unsent.isEmpty, reader.received == reader.sent else { return }
        for sync in stream.syncs where sync.isOpen {
            var earlier: [EncodedValue] = []
            if let last = stream.last, last.end == reader.sent, last.attempt < stream.attempt,
                let digest = last.digest
            {
                earlier = [EncodedValue(.raw, Array(String(digest).utf8))]
            }
            host.answer(sync, .int(Int64(clamping: reader.sent)), values: earlier)
        }
        stream.syncs = []
    }

    private func end(_ name: String, at deadline: Microseconds) {
        deadlines[name] = deadline
        wakeUp = min(wakeUp, deadline)
    }

    private func fail(_ calls: [Call], _ message: String, _ host: ServiceHost) {
        for call in calls where call.isOpen { host.fail(call, ServiceFailure(.lost, message)) }
    }

    func apply(_ change: Change) throws(WireError) { throw change.unknownKind }

    func snapshot(_ write: (Change) -> Void) {}

    private func describe(_ name: String) -> NeutralValue? {
        guard let stream = streams[name] else { return nil }
        return NeutralValue(pairs: [
            "name": .string(name), "has_reader": .bool(stream.reader != nil),
            "sent": .int(Int64(clamping: stream.reader?.sent ?? 0)),
            "ahead": NeutralValue(stream.calls.reduce(0) { $0 + $1.values.count }),
        ])
    }
}
