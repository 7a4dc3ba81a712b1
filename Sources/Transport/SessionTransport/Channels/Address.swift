import TaskModel

/// The address at which a scheduler listens and to which its peers connect.
package enum Address: Hashable, Sendable {
    /// A Unix socket in a directory that only this user can access.
    case ipc(path: String)
    /// Requires keys, even on the loopback interface. When listening, port 0 lets the system choose.
    case tcp(host: String, port: UInt16)
    /// Within this process, between users of the same `Context`.
    case inproc(name: String)

    /// Parses `ipc:///path`, `tcp://host:port` (an IPv6 host in brackets) or `inproc://name`.
    package init(_ text: String) throws(TransportError) {
        if let path = Self.rest(of: text, after: "ipc://"), path.first == "/" {
            self = .ipc(path: path)
        } else if let name = Self.rest(of: text, after: "inproc://"), !name.isEmpty {
            self = .inproc(name: name)
        } else if let rest = Self.rest(of: text, after: "tcp://"), let colon = rest.lastIndex(of: ":"),
            let port = UInt16(rest[rest.index(after: colon)...]), colon > rest.startIndex
        {
            self = .tcp(host: String(rest[..<colon]), port: port)
        } else {
            throw TransportError(
                "\"\(text)\" is not an address: write ipc:///absolute/path or tcp://host:port")
        }
    }

    /// Parses the addresses of the schedulers of one cluster, separated by commas. The result is not empty.
    /// All use the same transport, because a hello depends on it and is the same for all.
    package static func list(_ text: String) throws(TransportError) -> [Address] {
        var addresses: [Address] = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            let next = String(part.drop { $0 == " " })
            let hasScheme = ["ipc://", "tcp://", "inproc://"].contains { next.hasPrefix($0) }
            // A path may contain commas.
            if case .ipc(let path) = addresses.last, !hasScheme, !next.isEmpty {
                addresses[addresses.count - 1] = .ipc(path: "\(path),\(part)")
            } else {
                addresses.append(try Address(next))
            }
        }
        guard addresses.count <= Limits.schedulersMax else {
            throw TransportError(
                "\(addresses.count) addresses are too many: give at most \(Limits.schedulersMax)"
            )
        }
        guard Set(addresses.map { $0.description.prefix { $0 != ":" } }).count == 1 else {
            throw TransportError("\"\(text)\" mixes transports: give only tcp or only ipc addresses")
        }
        return addresses
    }

    private static func rest(of text: String, after prefix: String) -> String? {
        text.hasPrefix(prefix) ? String(text.dropFirst(prefix.count)) : nil
    }
}

extension Address: CustomStringConvertible {
    package var description: String {
        switch self {
        case .ipc(let path): "ipc://\(path)"
        case .tcp(let host, let port): "tcp://\(host):\(port)"
        case .inproc(let name): "inproc://\(name)"
        }
    }
}

/// An error below the protocol, such as a wrong address, key file or directory, with a hint what to do.
package struct TransportError: Error, Hashable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
