/// What went wrong at each address of a connector. The text stays the same while the same things go wrong
/// in each round, so that an owner can log every change.
struct Troubles {
    private enum Kind { case connection, key, answer }

    private var entries: [(kind: Kind, text: String)?]
    /// All known troubles, in the order of the addresses.
    private(set) var text: String?

    init(addresses: Int) { entries = Array(repeating: nil, count: addresses) }

    /// Notes a trouble that replaces any other at this address.
    mutating func note(_ text: String, at place: Int) { set(place, (.connection, text)) }

    /// Notes that the scheduler does not lead, or does not answer a hello.
    mutating func noteAnswer(_ text: String, at place: Int) { set(place, (.answer, text)) }

    /// Notes that a hello has timed out, unless the key is the reason.
    mutating func noteSilence(of address: Address, at place: Int) {
        if entries[place]?.kind != .key { noteAnswer("\(address) does not answer in time", at: place) }
    }

    mutating func note(_ report: ConnectionReport, of address: Address, at place: Int) {
        let kind = entries[place]?.kind
        switch report {
        case .connected:
            if kind != .answer { set(place, nil) }
        // After a failed handshake, libzmq also reports a lost connection and a retry. Keep the first
        // reason.
        case .lost:
            if kind != .key { note("the connection to \(address) was lost", at: place) }
        case .unanswered(let reason):
            if kind != .key {
                note("nobody answers at \(address)\(reason.map { ": \($0)" } ?? "")", at: place)
            }
        case .keyRefused:
            let text =
                "the scheduler at \(address) does not accept this key: is it in the file `authorized` of "
                + "the scheduler's folder of keys?"
            set(place, (.key, text))
        case .handshakeFailed:
            let text =
                "the handshake with \(address) failed: the key file may be that of another scheduler, or "
                + "what listens there is none"
            set(place, (.key, text))
        case .strange(let reason):
            note(
                "what listens at \(address) is not a scheduler that this user may talk to: \(reason)",
                at: place)
        }
    }

    /// The leader is found, so the other addresses no longer matter.
    mutating func clear() { self = Troubles(addresses: entries.count) }

    private mutating func set(_ place: Int, _ entry: (kind: Kind, text: String)?) {
        entries[place] = entry
        let texts = entries.compactMap { $0?.text }
        text = texts.isEmpty ? nil : texts.joined(separator: "; ")
    }
}
