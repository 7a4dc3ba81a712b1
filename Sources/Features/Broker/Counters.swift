// Named whole numbers, for which callers can wait. An event is such a number, which is 0 or 1. A number that
// is 0 takes no memory.
//
//     change   numbers
//     set      the value

import Services
import TaskModel
import Wire

final class Counters: HostedService {
    let name: String
    private var values: [ExactName: Int64] = [:]
    private var waiting: [ExactName: [(call: Call, least: Int64)]] = [:]

    init(name: String) { self.name = name }

    var bytes: Int { values.count * Limits.serviceRowBytes }

    func call(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let value = values[call.name] ?? 0
        switch call.verb {
        case "add":
            let (sum, overflows) = value.addingReportingOverflow(
                try call.arguments("amount").number("amount") ?? 1)
            if overflows {
                throw ServiceFailure(.invalid, "\(call.name) is \(value), and the sum exceeds 64 bits")
            }
            try set(call, to: sum, answering: sum, host)
        case "set":
            guard let new = try call.arguments("value").number("value") else {
                throw ServiceFailure(.invalid, "set needs a value")
            }
            try set(call, to: new, answering: value, host)
        case "get":
            _ = try call.arguments()
            host.answer(call, .int(value))
        case "wait":
            let least = try call.arguments("at_least").number("at_least") ?? 1
            if value >= least { return host.answer(call, .int(value)) }
            waiting[call.name, default: []].append((call, least))
        case "list": try host.list(call, names: values.names + waiting.names, describe: describe)
        default: throw call.unknownVerb
        }
    }

    func changed(_ call: Call, _ host: ServiceHost) { dropClosed(call.name) }

    private func set(
        _ call: Call, to value: Int64, answering reply: Int64, _ host: ServiceHost
    ) throws(ServiceFailure) {
        if value != 0, values[call.name] == nil { try host.checkRoom(for: Limits.serviceRowBytes) }
        host.finish(call, .int(reply), recording: Change("set", call.name, [value]))
        for (waiter, least) in waiting[call.name] ?? [] where value >= least {
            // With a receipt, because the value may be smaller again when the call is repeated.
            host.finish(waiter, .int(value), recording: nil)
        }
        dropClosed(call.name)
    }

    private func dropClosed(_ name: String) {
        waiting[name]?.removeAll { !$0.call.isOpen }
        if waiting[name]?.isEmpty == true { waiting[name] = nil }
    }

    func apply(_ change: Change) throws(WireError) {
        guard change.kind == "set" else { throw change.unknownKind }
        var reader = ChangeReader(change)
        let value = try reader.number()
        values[change.name] = value == 0 ? nil : value
    }

    func snapshot(_ write: (Change) -> Void) {
        for (name, value) in values.byName { write(Change("set", name, [value])) }
    }

    private func describe(_ name: String) -> NeutralValue? {
        guard values[name] != nil || waiting[name] != nil else { return nil }
        return NeutralValue(pairs: [
            "name": .string(name), "value": .int(values[name] ?? 0),
            "waiting": NeutralValue(waiting[name]?.count ?? 0),
        ])
    }
}
