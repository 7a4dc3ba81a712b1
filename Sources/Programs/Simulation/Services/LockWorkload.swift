// A lock and a semaphore. Neither has more valid holders than its limit, a holder keeps it until it releases
// it or ends, and tokens rise.

import Services
import TaskModel
import Wire

final class LockWorkload: ServiceWorkload {
    unowned let owner: ServicesWorkload
    /// For each limit, those who were told that they have it, and have not begun to release it.
    private var holders: [Int: [(token: Int64, possession: Possession)]] = [:]
    private var tokens: Set<Int64> = []

    init(_ owner: ServicesWorkload) { self.owner = owner }

    func act(as user: ServiceUser) {
        let (limit, floor) = (world.random.element(of: [1, 1, 2]), tokens.max() ?? 0)
        let call = user.call(
            "locks", "acquire", "lock\(limit)", ["limit": NeutralValue(limit)], acquires: true
        ) {
            [self] call, reply in
            if reply.isError { return }
            let (token, possession) = (reply.value.number, Possession(call))
            world.count(service: user.attempt == nil ? .lockTaken : .lockOfAttempt)
            world.expect(token > floor && tokens.insert(token).inserted, "the token of \(call) does not rise")
            if owner.auditor.isCertain(possession) { admit(token, possession, limit: limit) }
            // A task may end without releasing it.
            if user.attempt != nil, world.random.happens(500) { return }
            world.plan(after: owner.aWhile()) { [self] in
                if user.isAlive { release(token, possession, limit: limit) }
            }
        }
        guard world.random.happens(250) else { return }
        world.plan(after: world.random.happens(500) ? .zero : owner.aWhile()) { call.cancel() }
    }

    private func admit(_ token: Int64, _ possession: Possession, limit: Int) {
        let others = holders[limit] ?? []
        let promise = "lock\(limit) has too many holders: \(others.map(\.token)) and \(token)"
        world.expect(others.count { owner.auditor.isCertain($0.possession) } < limit, promise)
        if limit == 1, let other = others.last {
            world.expect(other.token < token, "the token \(token) is valid after a larger one")
            owner.auditor.expectEnded(other.possession, promise)
        }
        holders[limit] = (limit == 1 ? [] : others) + [(token, possession)]
    }

    private func release(_ token: Int64, _ possession: Possession, limit: Int) {
        holders[limit]?.removeAll { $0.token == token }
        possession.owner.call("locks", "release", "lock\(limit)", ["token": .int(token)]) { [self] _, reply in
            if reply.isError {
                owner.auditor.expectEnded(possession, "the holder of \(token) is told that it is none")
            }
        }
    }
}
