// What arrives at a node over a line, a pipe or the relay, and its replies.

package import CacheCore
import TaskModel

package enum LineMessage: Sendable {
    case request(CacheRequest)
    case reply(CacheReply)
    case peer(PeerMessage, from: NodeID)

    /// Nil if it is malformed.
    package init?(_ message: EncodedMessage) {
        var reader = MessageReader(message)
        switch reader.byte() {
        case 1: self = .request(reader.request())
        case 2: self = .reply(reader.reply())
        case 3:
            let sender = reader.number()
            self = .peer(reader.peerMessage(), from: sender)
        default: return nil
        }
        guard reader.isValid else { return nil }
    }

    package var encoded: EncodedMessage {
        var writer: MessageWriter
        switch self {
        case .request(let request):
            writer = MessageWriter(kind: 1)
            writer.request(request)
        case .reply(let reply):
            writer = MessageWriter(kind: 2)
            writer.reply(reply)
        case .peer(let message, let sender):
            writer = MessageWriter(kind: 3)
            writer.number(sender)
            writer.peerMessage(message)
        }
        return writer.message
    }
}

extension MessageWriter {
    mutating func request(_ request: CacheRequest) {
        byte(request.verb.rawValue)
        var flags: UInt8 = 0
        if request.isRepeat { flags |= 1 }
        if request.isFresh { flags |= 2 }
        if request.keepsCopy { flags |= 4 }
        if request.wantsLeases { flags |= 8 }
        byte(flags)
        count(request.nearHits)
        number(request.cache)
        number(request.client)
        number(request.sequence)
        number(request.seen)
        number(request.since)
        signed(request.number)
        time(request.ttl)
        time(request.timeout)
        items(request.items)
    }

    mutating func reply(_ reply: CacheReply) {
        byte(reply.status.rawValue)
        count(reply.counter)
        count(reply.count)
        number(reply.client)
        number(reply.sequence)
        number(reply.seen)
        number(reply.since)
        signed(reply.number)
        time(max(reply.lease, .zero))
        items(reply.items)
    }
}

extension MessageReader {
    mutating func request() -> CacheRequest {
        let verb = require(CacheRequest.Verb(rawValue: byte()), or: .get)
        let (flags, nearHits) = (require(byte(), or: 0) { $0 < 16 }, count())
        var request = CacheRequest(
            cache: number(), client: number(), sequence: number(), verb: verb, items: [])
        (request.isRepeat, request.isFresh, request.keepsCopy) = (
            flags & 1 != 0, flags & 2 != 0, flags & 4 != 0
        )
        request.wantsLeases = flags & 8 != 0
        // Nodes add to it.
        request.seen = UInt64(size())
        (request.nearHits, request.since, request.number) = (UInt32(nearHits), number(), signed())
        (request.ttl, request.timeout, request.items) = (interval(), interval(), items())
        return request
    }

    mutating func reply() -> CacheReply {
        var reply = CacheReply(require(CacheReply.Status(rawValue: byte()), or: .malformed))
        reply.counter = UInt32(require(count(), or: 0) { $0 < Limits.cacheCounters })
        (reply.count, reply.client, reply.sequence) = (UInt32(count()), number(), number())
        (reply.seen, reply.since, reply.number) = (number(), number(), signed())
        (reply.lease, reply.items) = (interval(), items())
        return reply
    }
}
