// Locks and semaphores. A name exists while it has holders, and those who wait get it in their order.
//
// Each holder has a fencing token, which is larger than all before. Tokens begin at the time of day, so that
// they also rise across the restart of a scheduler that stores nothing.
//
//     change   numbers
//     take     token, since, limit, owner
//     free     token
//     token    the last token, in a snapshot

import DequeModule
import Services
import TaskModel
import Wire

final class Locks: HostedService {
    private struct Holder {
        let name: String
        let owner: Owner
        let since: Microseconds
    }

    private struct Lock {
        let limit: Int64
        var tokens: Set<Int64> = []
    }

    let name = "locks"
    private var locks: [ExactName: Lock] = [:]
    private var holders: [Int64: Holder] = [:]
    private var tokens: [Owner: Set<Int64>] = [:]
    private var lastToken: Int64 = 0
    private var waiting: [ExactName: Deque<Call>] = [:]

    var bytes: Int { holders.count * Limits.serviceRowBytes }

    func call(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        switch call.verb {
        case "acquire":
            let limit = try call.arguments("limit").number("limit", in: 1...Limits.semaphoreLimitMax) ?? 1
            let lock = locks[call.name] ?? Lock(limit: limit)
            guard lock.limit == limit else {
                throw ServiceFailure(
                    .invalid,
                    "\(call.name) is held with the limit \(lock.limit), not \(limit); use one limit"
                )
            }
            guard lock.tokens.count < limit else { return waiting[call.name, default: []].append(call) }
            try host.checkRoom(for: Limits.serviceRowBytes)
            grant(call, limit: limit, host)
        case "release":
            let token = try call.arguments("token").number("token") ?? 0
            guard let holder = holders[token], holder.name.exact == call.name.exact,
                holder.owner.session == call.id.session,
                let limit = locks[call.name]?.limit
            else {
                throw ServiceFailure(
                    .lost,
                    "\(call.name) is not held with the token \(token): it was released, or its holder was "
                        + "given up. Others may have held it meanwhile")
            }
            host.finish(call, recording: Change("free", call.name, [token]))
            grantNext(call.name, limit: limit, host)
        case "list": try host.list(call, names: locks.names, describe: describe)
        default: throw call.unknownVerb
        }
    }

    /// A client that was given up may return, and must not learn then of a lock that others have got since.
    func stands(_ reply: NeutralValue, to verb: String) -> Bool {
        guard verb == "acquire", case .int(let token) = reply else { return true }
        return holders[token] != nil
    }

    func changed(_ call: Call, _ host: ServiceHost) {
        if call.isOpen { return }
        waiting[call.name]?.removeAll { !$0.isOpen }
        if waiting[call.name]?.isEmpty == true { waiting[call.name] = nil }
    }

    func ownerLeft(_ owner: Owner, _ host: ServiceHost) {
        for token in (tokens[owner] ?? []).sorted() {
            guard let name = holders[token]?.name, let limit = locks[name]?.limit else { continue }
            host.record(Change("free", name, [token]), of: self)
            grantNext(name, limit: limit, host)
        }
    }

    func leads(_ host: ServiceHost) {
        for owner in tokens.keys { host.watch(owner) }
    }

    private func grantNext(_ name: String, limit: Int64, _ host: ServiceHost) {
        if let call = waiting[name]?.popFirst() { grant(call, limit: limit, host) }
        if waiting[name]?.isEmpty == true { waiting[name] = nil }
    }

    private func grant(_ call: Call, limit: Int64, _ host: ServiceHost) {
        let token = max(lastToken + 1, host.now)
        let change = Change("take", call.name, [token, host.now, limit] + call.owner.numbers)
        host.finish(call, .int(token), recording: change)
    }

    func apply(_ change: Change) throws(WireError) {
        var reader = ChangeReader(change)
        let token = try reader.number()
        switch change.kind {
        case "take":
            let (since, limit, owner) = (try reader.number(), try reader.number(), try reader.owner())
            locks[change.name, default: Lock(limit: limit)].tokens.insert(token)
            holders[token] = Holder(name: change.name, owner: owner, since: since)
            tokens[owner, default: []].insert(token)
        case "free":
            guard let holder = holders.removeValue(forKey: token) else { throw change.misfit }
            locks[holder.name]?.tokens.remove(token)
            if locks[holder.name]?.tokens.isEmpty == true { locks[holder.name] = nil }
            tokens[holder.owner]?.remove(token)
            if tokens[holder.owner]?.isEmpty == true { tokens[holder.owner] = nil }
        case "token": break
        default: throw change.unknownKind
        }
        lastToken = max(lastToken, token)
    }

    func snapshot(_ write: (Change) -> Void) {
        if lastToken > 0 { write(Change("token", "", [lastToken])) }
        for (token, holder) in holders.sorted(by: { $0.key < $1.key }) {
            let limit = locks[holder.name]?.limit ?? 1
            write(Change("take", holder.name, [token, holder.since, limit] + holder.owner.numbers))
        }
    }

    private func describe(_ name: String) -> NeutralValue? {
        guard let lock = locks[name] else { return nil }
        let listed = lock.tokens.sorted().prefix(Limits.listedHoldersMax).compactMap { token in
            holders[token].map { holder in
                NeutralValue(pairs: [
                    "token": .int(token), "since": .int(holder.since),
                    "session": .string("\(holder.owner.session)"),
                    "attempt": holder.owner.attempt.map { NeutralValue.string("\($0)") } ?? .null,
                ])
            }
        }
        return NeutralValue(pairs: [
            "name": .string(name), "limit": .int(lock.limit),
            "waiting": NeutralValue(waiting[name]?.count ?? 0), "holders": .array(listed),
        ])
    }
}
