import CacheCore
import CacheWire
import TaskModel
import TestTraits
import Testing

private let key = CacheKey([1, 2])
private let large = OpaqueBytes((0..<3_000).map { UInt8(truncatingIfNeeded: $0) })
private let items = [Item(key), Item(key, .small([2, 0, 7])), Item(key, .large(large))]

/// One message of each kind.
private let messages: [EncodedMessage] = {
    let request = CacheRequest(cache: 1, client: 2, sequence: 3, verb: .swap, items: items)
    let receipt = WriteReceipt(client: 4, sequence: 5, status: .overflow, number: -6)
    var (write, step) = (LoggedWrite(after: 7, position: 8), CopyStep(position: 9, offset: 10, total: 11))
    (write.items, write.receipt, step.items, step.receipts) = (items, receipt, items, [receipt])
    let floor = Stamp(time: 12, writer: 13)
    let bodies: [PeerMessage.Body] = [
        .request(ticket: 1, term: 2, request), .reply(ticket: 3, CacheReply(.moved, number: 4, seen: 5)),
        .revoke([key], position: 6), .revoked(position: 7),
        .append([write], committed: 8, wantsPosition: true),
        .reached(position: 9), .copy(step), .copied(position: 10, count: 11), .shrink(toBytes: 12),
        .touch([key]),
        .merge(items, floor: floor, round: 1), .merged(round: 2), .digest(3, floor: floor, round: 4),
        .buckets([5, 6], round: 7), .stamps(live: items, removed: [items[0]], round: 8),
        .wanted([key], round: 9),
    ]
    let peers = bodies.map {
        LineMessage.peer(PeerMessage(cache: 1, shard: 2, epoch: 3, sentAt: .origin, $0), from: 4)
    }
    return (peers + [.request(request), .reply(CacheReply())]).map(\.encoded)
}()

@Suite(.clockless) struct MessageTests {
    @Test func `Each message is read as it was written, and refused if it is cut`() {
        for message in messages {
            #expect(LineMessage(message)?.encoded.bytes == message.bytes)
            for count in message.bytes.indices {
                #expect(
                    LineMessage(EncodedMessage(Array(message.bytes[..<count]), large: message.large)) == nil)
            }
        }
    }

    @Test func `The ages of entries travel with a renewal and a grant`() throws {
        var renewal = Renewal(Peer(id: 1, bytesMax: 2), sentAt: .origin)
        renewal.caches = [Renewal.Cache(id: 3, version: 4)]
        renewal.caches[0].reports = [ShardReport(shard: 5, epoch: 6)]
        renewal.caches[0].oldestAge = 7
        var grant = Grant(sentAt: .origin, number: 1)
        grant.caches = [3]
        grant.bytesElsewhere = [8]
        grant.agesElsewhere = [9]
        guard case .renewal(let renewed)? = ServiceNote(ServiceNote.renewal(renewal).bytes),
            case .grant(let granted)? = ServiceNote(ServiceNote.grant(grant).bytes)
        else {
            Issue.record("a note is refused")
            return
        }
        #expect(renewed.caches[0].oldestAge == 7 && renewed.caches[0].reports.map(\.shard) == [5])
        #expect(granted.bytesElsewhere == [8] && granted.agesElsewhere == [9])
    }

    @Test func `The wish for leases travels beside the number`() throws {
        var request = CacheRequest(cache: 1, client: 2, sequence: 3, verb: .get, items: [Item(key)])
        request.wantsLeases = true
        guard case .request(let read)? = LineMessage(LineMessage.request(request).encoded) else {
            Issue.record("the request is refused")
            return
        }
        #expect(read.wantsLeases && read.number == 0 && !read.keepsCopy)
    }

    @Test func `A damaged message is refused, or is another valid one`() {
        for message in messages {
            for place in message.bytes.indices {
                var damaged = message
                damaged.bytes[place] ^= 0xff
                guard let other = LineMessage(damaged)?.encoded else { continue }
                #expect(LineMessage(other)?.encoded.bytes == other.bytes)
            }
        }
    }

    @Test(arguments: [1, 7, 4_096]) func `A stream of units may be cut anywhere`(step: Int) throws {
        var (queue, reader, arrived) = (UnitQueue(), UnitReader(), [EncodedMessage]())
        for message in messages { queue.append(message) }
        while !queue.isEmpty { try reader.read(queue.take(atMost: step)[...], into: &arrived) }
        #expect(arrived.map(\.bytes) == messages.map(\.bytes) && !reader.isInsideMessage)
        #expect(arrived.flatMap(\.large).map(\.count) == messages.flatMap(\.large).map(\.count))
    }
}
