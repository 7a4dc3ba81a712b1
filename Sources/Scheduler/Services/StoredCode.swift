// The code of stored functions that is too large to be part of each. It arrives in pieces, and is kept once
// under the digest of its content. A function refers to it by a raw payload with that name.
//
//     change   numbers                          values
//     piece    its offset, the size of all      its bytes, with the codec of all
//     hold     the session that has sent it
//     leave    a session that has ended
//     drop

import TaskModel
package import Wire

extension Limits {
    /// Twice what a client ships.
    static let storedCodeBytesMax: Int64 = 128 << 20
    /// How often code that no session holds is compared with what the stored functions need.
    static let codeSweepInterval: Microseconds = 60_000_000
}

package final class StoredCode: HostedService {
    private struct Code {
        var value: EncodedValue
        let size: Int
    }

    package let name = "code"
    private var codes: [ExactName: Code] = [:]
    /// The latest code of each session, with which it may still define functions.
    private var held: [SessionID: String] = [:]
    private var sweepTime: Microseconds?

    package init() {}

    package var bytes: Int { codes.values.reduce(0) { $0 + $1.size + Limits.serviceRowBytes } }
    package var wakeUp: Microseconds { sweepTime ?? .max }

    package func call(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        guard call.verb == "put" else { throw call.unknownVerb }
        let arguments = try call.arguments("offset", "size")
        let known = codes[call.name]
        let count = known?.value.bytes.count ?? 0
        guard let size = try arguments.number("size", in: 1...Limits.storedCodeBytesMax),
            let offset = try arguments.number("offset", in: 0...size), call.values.count == 1,
            Int(offset) + call.valueBytes <= known?.size ?? Int(size)
        else { throw ServiceFailure(.invalid, "a piece of code is one payload, within the size of all") }
        if known == nil { try host.checkRoom(for: Int(size)) }
        guard offset <= count else { throw Self.absence }
        if offset == count {
            host.record(Change("piece", call.name, [offset, size], values: call.values), of: self)
        }
        if held[call.id.session] != call.name {
            host.record(Change("hold", call.name, [call.id.session.number]), of: self)
        }
        host.answer(call, .null)
    }

    package func changed(_ call: Call, _ host: ServiceHost) {}

    package func apply(_ change: Change) throws(WireError) {
        var reader = ChangeReader(change)
        switch change.kind {
        case "piece":
            let offset = try reader.number()
            let size = Int(try reader.number())
            let piece = try reader.value()
            if offset == 0 { codes[change.name] = Code(value: EncodedValue(piece.codec, []), size: size) }
            guard codes[change.name]?.value.bytes.count == Int(offset) else { throw change.misfit }
            codes[change.name]?.value.bytes += piece.bytes
        case "hold": held[try reader.session()] = change.name
        case "leave": held[try reader.session()] = nil
        case "drop": codes[change.name] = nil
        default: throw change.unknownKind
        }
    }

    package func snapshot(_ write: (Change) -> Void) {
        for (name, code) in codes.byName {
            for offset in stride(from: 0, to: code.value.bytes.count, by: Limits.codePieceBytes) {
                let bytes = Array(code.value.bytes[offset...].prefix(Limits.codePieceBytes))
                let values = [EncodedValue(code.value.codec, bytes)]
                write(Change("piece", name, [Int64(offset), Int64(code.size)], values: values))
            }
        }
        for (session, name) in held.sorted(by: { $0.key.number < $1.key.number }) {
            write(Change("hold", name, [session.number]))
        }
    }

    package func leads(_ host: ServiceHost) {
        for session in held.keys { host.watch(Owner(session)) }
    }

    package func ownerLeft(_ owner: Owner, _ host: ServiceHost) {
        guard owner.attempt == nil, let name = held[owner.session] else { return }
        host.record(Change("leave", name, [owner.session.number]), of: self)
    }

    package func decide(_ host: ServiceHost) {
        guard !codes.isEmpty else { return }
        let due = sweepTime ?? host.now + Limits.codeSweepInterval
        sweepTime = due
        guard host.now >= due else { return }
        let referred = host.services.flatMap(\.functions).compactMap { $0.code.flatMap(Self.name(in:)) }
        let needed = Set(referred).union(held.values)
        for (name, _) in codes.byName where !needed.contains(name) {
            host.record(Change("drop", name), of: self)
        }
        sweepTime = codes.isEmpty ? nil : host.now + Limits.codeSweepInterval
    }

    fileprivate static func name(in code: EncodedValue) -> String? {
        code.codec == .raw ? String(decoding: code.bytes, as: UTF8.self) : nil
    }

    fileprivate func whole(_ name: String) -> EncodedValue? {
        codes[name].flatMap { $0.value.bytes.count == $0.size ? $0.value : nil }
    }

    fileprivate static let absence = ServiceFailure(
        .limit, "the cluster had no room for this client's files: raise --broker-memory, or ship fewer")
}

extension ServiceHost {
    /// The arguments of the setup that the code of a function stands for.
    package func setup(of code: EncodedValue) throws(ServiceFailure) -> EncodedValue {
        guard let name = StoredCode.name(in: code) else { return code }
        guard let whole = services.lazy.compactMap({ ($0 as? StoredCode)?.whole(name) }).first else {
            throw StoredCode.absence
        }
        return whole
    }
}
