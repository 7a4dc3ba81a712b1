// One counter, in which each `add` has two bits of its own. So a value shows which of them it contains, and
// whether one has had its effect twice.

import Services
import TaskModel
import Wire

final class CounterWorkload: ServiceWorkload {
    unowned let owner: ServicesWorkload
    /// The sum of all that were sent and not refused, and all bits that a client has seen.
    private var (sent, seen) = (Int64(0), Int64(0))
    private var adds = 0
    private var waits: [SimulatedCall] = []
    private var lastRead: SimulatedCall?

    init(_ owner: ServicesWorkload) { self.owner = owner }

    func act(as user: ServiceUser) {
        guard adds < 31, world.random.happens(700) else {
            if world.random.happens(500) {
                return waits.append(read("wait", ["at_least": .int(sent + 1)], as: user))
            }
            read("get", as: user)
            return
        }
        let amount = Int64(1) << (2 * adds)
        (adds, sent) = (adds + 1, sent + amount)
        let before = seen
        user.call("counters", "add", "sum", ["amount": .int(amount)]) { [self] call, reply in
            if reply.isError { return sent -= amount }
            world.count(service: .counted)
            check(reply.value.number, contains: before | amount, call)
        }
    }

    @discardableResult private func read(
        _ verb: String, _ arguments: KeyValuePairs<String, NeutralValue> = [:], as user: ServiceUser
    ) -> SimulatedCall {
        let before = seen
        return user.call("counters", verb, "sum", arguments) { [self] call, reply in
            if reply.isError { return }
            world.expect(reply.value.number >= arguments.first?.value.number ?? 0, "\(call) ends too early")
            // A leader that does not know of its successor yet may answer a read with an old value.
            check(reply.value.number, contains: world.setting.hasBrokenClock ? 0 : before, call)
        }
    }

    private func check(_ value: Int64, contains bits: Int64, _ call: SimulatedCall) {
        world.expect(value & bits == bits, "\(call) shows that a confirmed add is lost")
        world.expect(value & ~sent == 0, "\(call) shows that an add has had a second effect")
        seen |= value
    }

    func collect(as user: ServiceUser) { lastRead = read("get", as: user) }

    var debt: String? {
        let due = waits.first { $0.isAwaited && seen >= $0.record.arguments["at_least"]?.number ?? 0 }
        return (lastRead?.isOpen == true ? lastRead : due).map { "\($0) waits for ever" }
    }

    func clear(as user: ServiceUser) {
        for call in waits { call.cancel() }
        user.call("counters", "set", "sum", ["value": .int(0)])
    }
}
