// The messages between nodes.

import CacheCore
import TaskModel

extension MessageWriter {
    mutating func peerMessage(_ message: PeerMessage) {
        number(message.cache)
        count(message.shard)
        number(message.epoch)
        time(message.sentAt)
        switch message.body {
        case .request(let ticket, let term, let part):
            begin(1, ticket, term)
            request(part)
        case .reply(let ticket, let part):
            begin(2, ticket)
            reply(part)
        case .revoke(let revoked, let position):
            begin(3, position)
            keys(revoked)
        case .revoked(let position): begin(4, position)
        case .append(let writes, let committed, let wantsPosition):
            begin(5, committed)
            flag(wantsPosition)
            list(writes) { $0.write($1) }
        case .reached(let position): begin(6, position)
        case .copy(let step):
            begin(7, step.position, UInt64(step.offset), UInt64(step.total))
            stampedItems(step.items)
            list(step.receipts) { $0.receipt($1) }
        case .copied(let position, let count): begin(8, position, UInt64(count))
        case .shrink(let bytes): begin(9, UInt64(bytes))
        case .touch(let touched):
            begin(10)
            keys(touched)
        case .merge(let items, let floor, let round):
            begin(11, round, floor.time, floor.writer)
            stampedItems(items)
        case .merged(let round): begin(12, round)
        case .digest(let digest, let floor, let round): begin(13, digest, floor.time, floor.writer, round)
        case .buckets(let digests, let round):
            begin(14, round)
            list(digests) { $0.number($1) }
        case .stamps(let live, let removed, let round):
            begin(15, round)
            stampedItems(live)
            stampedItems(removed)
        case .wanted(let wanted, let round):
            begin(16, round)
            keys(wanted)
        }
    }

    private mutating func begin(_ kind: UInt8, _ numbers: UInt64...) {
        byte(kind)
        for value in numbers { number(value) }
    }

    private mutating func keys(_ keys: [CacheKey]) { list(keys) { $0.key($1) } }

    private mutating func write(_ write: LoggedWrite) {
        number(write.after)
        number(write.position)
        flag(write.clears)
        stampedItems(write.items)
        flag(write.receipt != nil)
        if let written = write.receipt { receipt(written) }
    }

    private mutating func receipt(_ receipt: WriteReceipt) {
        number(receipt.client)
        number(receipt.sequence)
        byte(receipt.status.rawValue)
        signed(receipt.number)
    }
}

extension MessageReader {
    mutating func peerMessage() -> PeerMessage {
        PeerMessage(cache: number(), shard: count(), epoch: number(), sentAt: instant(), body())
    }

    private mutating func body() -> PeerMessage.Body {
        switch byte() {
        case 1: return .request(ticket: number(), term: number(), request())
        case 2: return .reply(ticket: number(), reply())
        case 3:
            let position = number()
            return .revoke(keys(), position: position)
        case 4: return .revoked(position: number())
        case 5:
            let (committed, wantsPosition) = (number(), flag())
            return .append(list { $0.write() }, committed: committed, wantsPosition: wantsPosition)
        case 6: return .reached(position: number())
        case 7:
            var step = CopyStep(position: number(), offset: size(), total: size())
            (step.items, step.receipts) = (stampedItems(), list { $0.receipt() })
            return .copy(step)
        case 8: return .copied(position: number(), count: size())
        case 9: return .shrink(toBytes: size())
        case 10: return .touch(keys())
        case 11:
            let (round, floor) = (number(), stamp())
            return .merge(stampedItems(), floor: floor, round: round)
        case 12: return .merged(round: number())
        case 13: return .digest(number(), floor: stamp(), round: number())
        case 14:
            let round = number()
            return .buckets(list { $0.number() }, round: round)
        case 15:
            let round = number()
            return .stamps(live: stampedItems(), removed: stampedItems(), round: round)
        case 16:
            let round = number()
            return .wanted(keys(), round: round)
        default: return require(nil, or: .touch([]))
        }
    }

    private mutating func keys() -> [CacheKey] { list { $0.key() } }

    private mutating func write() -> LoggedWrite {
        var write = LoggedWrite(after: number(), position: number())
        (write.clears, write.items) = (flag(), stampedItems())
        if flag() { write.receipt = receipt() }
        return write
    }

    private mutating func receipt() -> WriteReceipt {
        WriteReceipt(
            client: number(), sequence: number(),
            status: require(CacheReply.Status(rawValue: byte()), or: .malformed), number: signed())
    }
}
