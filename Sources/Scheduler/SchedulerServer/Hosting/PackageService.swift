// Passes on to clients what workers say while they install their packages. It stores nothing.

import Services
import TaskModel
import Wire

extension Limits {
    /// What is kept for a client between two of its calls. Progress beyond that is of no use to a reader.
    static let packageLinesMax = 200
    static let packageLineBytesMax = 4 << 10
}

final class PackageService: UnstoredService {
    let name = "packages"

    /// Of each session that has asked.
    private var lines: [SessionID: [String]] = [:]
    private var calls: [SessionID: Call] = [:]

    func call(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        guard call.verb == "progress" else { throw call.unknownVerb }
        _ = try call.arguments()
        let session = call.owner.session
        if let earlier = calls.updateValue(call, forKey: session), earlier.isOpen {
            host.answer(earlier, .array([]))
        }
        lines[session] = lines[session] ?? []
        host.watch(Owner(session))
        answer(session, host)
    }

    func take(_ message: [UInt8], from worker: SessionID, _ host: ServiceHost) {
        let session = SessionID(message.prefix(8).reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) })
        guard let known = lines[session] else { return }
        let line = String(decoding: message.dropFirst(8).prefix(Limits.packageLineBytesMax), as: UTF8.self)
        lines[session] = Array(known.suffix(Limits.packageLinesMax - 1)) + [line]
        answer(session, host)
    }

    private func answer(_ session: SessionID, _ host: ServiceHost) {
        guard let news = lines[session], !news.isEmpty, let call = calls[session], call.isOpen else { return }
        (lines[session], calls[session]) = ([], nil)
        host.answer(call, .array(news.map { .string($0) }))
    }

    func ownerLeft(_ owner: Owner, _ host: ServiceHost) {
        if owner.attempt == nil { (lines[owner.session], calls[owner.session]) = (nil, nil) }
    }
}
