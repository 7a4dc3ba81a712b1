// A client sends its requests to any node, its *gateway*. That splits a request by shard, repeats each part
// until a replica has answered it or the time is up, and puts the answers together.

import TaskModel

/// A request that is not answered yet.
struct OpenRequest {
    struct Part {
        let shard: Int
        var items: [Item]
        /// 0 while it is not on its way.
        var target: NodeID = 0
        var term: UInt64 = 0
        var sentAt = Instant.origin
        var tries = 0
        /// The version of the map by which it was first sent.
        var since: UInt64?
    }

    let caller: UInt64
    /// Without its items, once it has been split.
    var request: CacheRequest
    let arrivedAt: Instant
    var isSplit = false
    var parts: [Part] = []
    var reply = CacheReply()
    var keyCount = 0
}

extension CacheNode {
    mutating func accept(_ request: CacheRequest, from caller: UInt64) {
        lastTicket += 1
        var open = OpenRequest(caller: caller, request: request, arrivedAt: world.now)
        guard request.isWellFormed else { return finish(open, .malformed) }
        if request.keepsCopy, let key = request.items.first?.key {
            // Taken before the read, so that a revocation which overtakes the reply is not missed.
            let counter = key.counter(in: request.cache)
            (open.reply.counter, open.reply.count) = (UInt32(counter), world.counters[counter])
        }
        proceed(lastTicket, &open)
    }

    /// Looks at all open requests, after a new map or when a timer has run out.
    mutating func retry() {
        retryAt = .distantFuture
        for ticket in requests.map(\.key).sorted() {
            guard var open = requests.removeValue(forKey: ticket) else { continue }
            proceed(ticket, &open)
        }
    }

    /// Sends what is due, and keeps the request unless it has ended.
    private mutating func proceed(_ ticket: UInt64, _ open: inout OpenRequest) {
        guard world.now < open.arrivedAt + min(open.request.timeout, Limits.cacheTimeoutMax) else {
            return finish(open, .timedOut)
        }
        if let index = place(of: open.request.cache) {
            if !open.isSplit, let refusal = split(&open, index) { return finish(open, refusal) }
            for part in open.parts.indices.reversed() { dispatch(part, of: &open, ticket, index) }
            if open.parts.isEmpty { return finish(open, open.reply.status) }
        } else {
            // The map of a new cache may still be on its way.
            if world.grantedAt ?? .origin > open.arrivedAt { return finish(open, .unknownCache) }
            world.hasNews = true
        }
        requests[ticket] = open
    }

    /// - Returns: why the cache does not take the request.
    private mutating func split(_ open: inout OpenRequest, _ index: Int) -> CacheReply.Status? {
        let (request, settings) = (open.request, caches[index].map.settings)
        let count = caches[index].map.shards.count
        caches[index].hits += UInt64(request.nearHits)
        if settings.consistency == .eventual {
            if request.verb == .swap || request.verb == .increment || request.isFresh { return .unsupported }
            world.clock = max(world.clock, request.seen) + 1
            open.request.seen = world.clock
        } else if request.verb == .renew {
            return .unsupported
        }
        let bytesMax = min(settings.bytesMax, entryBytesMax)
        if request.verb.writes, request.items.contains(where: { $0.value != nil && $0.bytes > bytesMax }) {
            open.reply.number = Int64(bytesMax)
            return .tooLarge
        }
        if request.verb.concernsAllShards {
            open.parts = (0..<count).map { OpenRequest.Part(shard: $0, items: request.items) }
        } else if request.items.count == 1 {
            open.parts = [
                OpenRequest.Part(shard: request.items[0].key.shard(of: count), items: request.items)
            ]
        } else {
            let groups = Dictionary(grouping: request.items) { $0.key.shard(of: count) }
            open.parts = groups.sorted { $0.key < $1.key }.map {
                OpenRequest.Part(shard: $0.key, items: $0.value)
            }
        }
        (open.isSplit, open.keyCount, open.request.items) = (true, request.items.count, [])
        return nil
    }

    private mutating func dispatch(_ place: Int, of open: inout OpenRequest, _ ticket: UInt64, _ index: Int) {
        var part = open.parts[place]
        let placement = caches[index].replicas[part.shard].placement
        var request = open.request
        request.items = part.items
        if let reply = caches[index].replicas[part.shard].readAsMember(request, world) {
            return absorb(reply, part: place, &open)
        }
        let isOrdered = caches[index].replicas[part.shard].isOrdered
        let isStillRight = isOrdered ? part.term == placement.term : placement.members.contains(part.target)
        if part.target != 0, isStillRight, !world.isOverdue(sentAt: part.sentAt, to: part.target) { return }
        if placement.members.isEmpty { return }
        part.target = placement.primary
        if !isOrdered {
            let own = placement.members.firstIndex(of: world.me)
            part.target = placement.members[own ?? part.tries % placement.members.count]
        }
        let since = part.since ?? (request.isRepeat ? request.since : caches[index].map.version)
        (request.since, request.isRepeat) = (since, request.isRepeat || part.tries > 0)
        (part.since, part.term, part.sentAt, part.tries) = (since, placement.term, world.now, part.tries + 1)
        open.parts[place] = part
        let body = PeerMessage.Body.request(ticket: ticket, term: placement.term, request)
        caches[index].replicas[part.shard].send(body, to: part.target, &world)
    }

    mutating func take(_ reply: CacheReply, ticket: UInt64, shard: Int, from sender: NodeID) {
        guard var open = requests.removeValue(forKey: ticket) else { return }
        if let place = open.parts.firstIndex(where: { $0.shard == shard }) {
            if reply.status != .moved {
                absorb(reply, part: place, &open)
            } else if open.parts[place].target == sender {
                open.parts[place].target = 0
                retryAt = min(retryAt, world.now + Limits.cacheRetryTime)
            }
        }
        if open.parts.isEmpty { finish(open, open.reply.status) } else { requests[ticket] = open }
    }

    private mutating func absorb(_ reply: CacheReply, part place: Int, _ open: inout OpenRequest) {
        let part = open.parts.remove(at: place)
        if reply.status != .done { open.reply.status = reply.status }
        open.reply.number &+= reply.number
        open.reply.items += reply.items
        open.reply.seen = max(open.reply.seen, reply.seen)
        open.reply.lease = reply.lease
        // No level but `strong` promises it, but a write is then seen at once by all clients of this node.
        guard open.request.verb.writes, part.target != world.me else { return }
        for item in part.items { world.invalidate(item.key, in: open.request.cache) }
        if open.request.verb == .clear, open.parts.isEmpty { world.invalidate(nil, in: open.request.cache) }
    }

    private mutating func finish(_ open: OpenRequest, _ status: CacheReply.Status) {
        var reply = open.reply
        (reply.client, reply.sequence, reply.status) = (open.request.client, open.request.sequence, status)
        if status != .done { reply.items = [] }
        if let index = place(of: open.request.cache) {
            reply.since = caches[index].map.version
            if status == .done, open.request.verb == .get {
                caches[index].hits += UInt64(reply.items.count)
                caches[index].misses += UInt64(max(0, open.keyCount - reply.items.count))
            }
        }
        world.actions.append(.reply(reply, to: open.caller))
    }
}
