// A client as both real ones are: one operation at a time, near copies, and compare-and-set and the storing
// of a computed value from a fresh read and a swap. It writes what it sees into the history.

import CacheCore
import TaskModel

final class Client {
    private struct NearCopy {
        let value: Int64
        let until: Double
        let reply: CacheReply
    }

    private struct Operation {
        let name: String
        let keys: [String]
        let start: Double
        var fields = ""
    }

    private unowned let world: World
    private let number: Int
    private(set) var gateway: Machine?
    private var sequence: UInt64 = 0
    private var seen: UInt64 = 0
    private var since: UInt64 = 0
    private var copies: [String: NearCopy] = [:]
    private var known: [String: Int64] = [:]
    private var written: Int64 = 0
    private var operation: Operation?
    private var open: (request: CacheRequest, sentAt: Double, then: (CacheReply) -> Void)?
    var isStopped = false

    init(_ number: Int, in world: World) {
        self.world = world
        self.number = number
    }

    var isIdle: Bool { operation == nil }

    func work() {
        if isStopped { return }
        let isOrdered = world.settings.consistency != .eventual
        let (key, draw) = ("k\(world.dice.next() % 4)", world.dice.number(0...1))
        written += 1
        let value = Int64(number) * 1_000_000 + written
        // The other safeguards are seldom needed, and removals and pauses would hide that they are missing.
        let computes = isOrdered && (world.without ?? .fillLease) == .fillLease
        switch draw {
        case ..<0.5: get(key)
        case ..<0.55 where isOrdered: get("n")
        case ..<0.65 where isOrdered: increment("n")
        case ..<0.75 where isOrdered: compareAndSet(key, known[key], value)
        case ..<0.85 where computes: getOrCompute(key, value)
        case ..<0.855 where computes: clear()
        case ..<0.92 where computes: delete(key)
        case ..<0.96: put(key, value)
        default: delete(key)
        }
    }

    // MARK: Operations

    func get(_ key: String, finallyAt machine: Machine? = nil) {
        begin("get", key, machine == nil ? "" : #", "final": true"#)
        if let machine { (gateway, copies) = (machine, [:]) }
        if let copy = copies[key], world.now < copy.until,
            gateway?.counters[Int(copy.reply.counter)] == copy.reply.count,
            world.settings.consistency != .sequential || copy.reply.seen == seen
        {
            return end(result: "\(copy.value)")
        }
        let sentAt = world.now
        ask(.get, Item(CacheKey(Array(key.utf8))), { $0.keepsCopy = true }) { [self] reply in
            known[key] = reply.items.first?.value?.integer
            if let value = known[key], reply.lease > .zero, let gateway {
                let until = gateway.time(gateway.instant(sentAt) + reply.lease)
                copies[key] = NearCopy(value: value, until: until, reply: reply)
            }
            end(result: Self.json(known[key]))
        }
    }

    private func put(_ key: String, _ value: Int64) {
        begin("put", key, #", "value": \#(value)"#)
        ask(.put, Self.item(key, value)) { [self] _ in end(result: nil) }
    }

    private func delete(_ key: String) {
        begin("delete", key, "")
        ask(.delete, Self.item(key, nil)) { [self] reply in
            end(result: world.settings.consistency == .eventual ? nil : "\(reply.number > 0)")
        }
    }

    private func increment(_ key: String) {
        begin("increment", key, #", "amount": 1"#)
        ask(.increment, Self.item(key, nil), { $0.number = 1 }) { [self] in end(result: "\($0.number)") }
    }

    private func compareAndSet(_ key: String, _ expected: Int64?, _ value: Int64) {
        if operation == nil {
            begin("cas", key, #", "expected": \#(Self.json(expected)), "value": \#(value)"#)
        }
        ask(.get, Self.item(key, nil), { $0.isFresh = true }) { [self] read in
            guard read.items.first?.value?.integer == expected else { return end(result: "false") }
            ask(.swap, Self.item(key, value), { $0.number = read.number }) { [self] swapped in
                swapped.number == 1 ? end(result: "true") : compareAndSet(key, expected, value)
            }
        }
    }

    /// Without the lock of the real clients, so that computations of one key also overlap.
    private func getOrCompute(_ key: String, _ value: Int64) {
        begin("get", key, "")
        let leasing = { (request: inout CacheRequest) in
            request.isFresh = true
            request.wantsLeases = true
        }
        ask(.get, Self.item(key, nil), leasing) { [self] read in
            if let found = read.items.first?.value?.integer { return end(result: "\(found)") }
            let missed = world.now
            let version = world.without == .fillLease ? 0 : read.number
            end(result: "null") { self.fill(key, value, version: version, missed: missed) }
        }
    }

    private func fill(_ key: String, _ value: Int64, version: Int64, missed: Double) {
        begin("cas", key, #", "expected": null, "value": \#(value), "missed": \#(missed)"#)
        ask(.swap, Self.item(key, value), { $0.number = version }) { [self] swapped in
            if swapped.number == 1 { return end(result: "true") }
            // A lease may always be lost, so a refusal says nothing about the key.
            operation = Operation(name: "cas", keys: [], start: world.now)
            end(result: nil)
        }
    }

    /// The history has it as a `delete` of each key.
    private func clear() {
        operation = Operation(name: "delete", keys: ["k0", "k1", "k2", "k3", "n"], start: world.now)
        copies = [:]
        ask(.clear, Self.item("", nil)) { [self] _ in end(result: nil) }
    }

    private static func item(_ key: String, _ value: Int64?) -> Item {
        Item(CacheKey(Array(key.utf8)), value.map { CacheValue(integer: $0) })
    }

    private static func json(_ value: Int64?) -> String { value.map { "\($0)" } ?? "null" }

    // MARK: The history

    private func begin(_ name: String, _ key: String, _ fields: String) {
        operation = Operation(name: name, keys: [key], start: world.now, fields: fields)
        if name != "get" { copies[key] = nil }
    }

    /// - Parameter next: what the client does after a pause, instead of a random operation.
    private func end(result: String?, isKnown: Bool = true, next: (() -> Void)? = nil) {
        guard let ended = operation else { return }
        (operation, open) = (nil, nil)
        let outcome =
            #""end": \#(isKnown ? "\(world.now)" : "null")"# + (result.map { #", "result": \#($0)"# } ?? "")
        for key in ended.keys {
            world.history.append(
                #"{"client": \#(number), "op": "\#(ended.name)", "key": "\#(key)", "#
                    + #""start": \#(ended.start), \#(outcome)\#(ended.fields)}"#)
        }
        guard let next else { return world.after(world.dice.number(0.001...0.12), work) }
        world.after(world.dice.number(0.001...0.6), next)
    }

    // MARK: Requests

    private func ask(
        _ verb: CacheRequest.Verb, _ item: Item, _ adjust: (inout CacheRequest) -> Void = { _ in },
        then: @escaping (CacheReply) -> Void
    ) {
        sequence += 1
        var request = CacheRequest(
            cache: World.cache, client: UInt64(number + 1), sequence: sequence, verb: verb, items: [item])
        (request.seen, request.since, request.timeout) = (seen, since, .seconds(5))
        adjust(&request)
        open = (request, world.now, then)
        world.after(5.5) { [self] in
            if open?.request.sequence == request.sequence { end(result: nil, isKnown: false) }
        }
        if gateway?.isAlive == true { send() } else { reconnect() }
    }

    /// The gateway has ended, or there has been none.
    func reconnect() {
        let wasSent = gateway != nil
        (gateway, copies) = (world.dice.pick(world.machines.filter { $0.isAlive && !$0.isDraining }), [:])
        guard var again = open else { return }
        again.request.isRepeat = wasSent
        open = again
        send()
    }

    private func send() {
        guard let gateway, let request = open?.request else { return }
        world.after(world.dice.number(0.00001...0.0001)) { [self] in
            world.turn(of: gateway, .requested(request, by: UInt64(number)))
        }
    }

    func take(_ reply: CacheReply, from machine: Machine) {
        guard machine === gateway, let open, open.request.sequence == reply.sequence else { return }
        (seen, since) = (max(seen, reply.seen), max(since, reply.since))
        if reply.status == .uncertain { world.noteLoss(since: open.sentAt) }
        if reply.status == .done { open.then(reply) } else { end(result: nil, isKnown: false) }
    }
}
