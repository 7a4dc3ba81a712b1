// The unsafe code passes buffers with their lengths, and reads socket addresses of the family they state.

internal import Glibc

/// An IP address with a port. IPv4 addresses are mapped into IPv6.
package typealias InternetAddress = (host: UInt128, port: UInt16)

/// A UDP socket that never blocks.
package final class DatagramSocket: Sendable {
    /// With the port that the system has chosen.
    package let address: InternetAddress
    private let descriptor: FileDescriptor

    package init(boundTo wanted: InternetAddress) throws(PosixError) {
        let isIPv4 = InternetHost.isIPv4(wanted.host)
        let kind = Int32(SOCK_DGRAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        let made = FileDescriptor(owning: try checked("socket", socket(isIPv4 ? AF_INET : AF_INET6, kind, 0)))
        let raw = made.rawValue
        var storage = SocketAddress(wanted, asIPv4: isIPv4)
        _ = try checked("bind", unsafe storage.withPointer { unsafe bind(raw, $0, $1) })
        _ = try checked("getsockname", unsafe storage.withPointer { unsafe getsockname(raw, $0, &$1) })
        address = storage.address
        descriptor = made
    }

    package var rawValue: Int32 { descriptor.rawValue }

    /// Returns false if the datagram was not sent, for example for lack of a route or of buffers.
    package func send(_ bytes: [UInt8], to peer: InternetAddress) -> Bool {
        var storage = SocketAddress(peer, asIPv4: InternetHost.isIPv4(peer.host))
        return unsafe storage.withPointer { unsafe sendto(rawValue, bytes, bytes.count, 0, $0, $1) } >= 0
    }

    /// Nil if no datagram waits. A longer one is cut.
    package func receive(bytesMax: Int) -> (bytes: [UInt8], source: InternetAddress)? {
        var bytes = [UInt8](repeating: 0, count: bytesMax)
        var storage = SocketAddress((0, 0), asIPv4: false)
        let count = unsafe storage.withPointer { unsafe recvfrom(rawValue, &bytes, bytesMax, 0, $0, &$1) }
        return count < 0 ? nil : (Array(bytes[..<count]), storage.address)
    }
}

package enum InternetHost {
    static func isIPv4(_ host: UInt128) -> Bool { host >> 32 == 0xffff }

    /// All addresses of a name or a numeric address; none if it is unknown. It may block for seconds.
    package static func resolve(_ name: String) -> [UInt128] {
        var hints = unsafe addrinfo()
        unsafe hints.ai_socktype = Int32(SOCK_DGRAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        guard unsafe getaddrinfo(name, nil, &hints, &list) == 0 else { return [] }
        defer { unsafe freeaddrinfo(list) }
        var hosts: [UInt128] = []
        var next = unsafe list
        while let entry = unsafe next?.pointee {
            var storage = SocketAddress((0, 0), asIPv4: false)
            unsafe storage.withPointer {
                _ = unsafe memcpy($0, entry.ai_addr, Int(min($1, entry.ai_addrlen)))
            }
            hosts.append(storage.address.host)
            unsafe next = entry.ai_next
        }
        return hosts
    }

    /// The numeric form, without brackets.
    package static func text(_ host: UInt128) -> String {
        if isIPv4(host) { return [24, 16, 8, 0].map { "\((host >> $0) & 0xff)" }.joined(separator: ".") }
        var (number, text) = (host.bigEndian, [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN)))
        _ = unsafe inet_ntop(AF_INET6, &number, &text, socklen_t(INET6_ADDRSTRLEN))
        return String(nulTerminated: text)
    }
}

/// A `sockaddr_in` fits into a `sockaddr_in6`: family and port coincide, and its address is `sin6_flowinfo`.
private struct SocketAddress {
    private var storage = sockaddr_in6()

    init(_ address: InternetAddress, asIPv4: Bool) {
        storage.sin6_family = sa_family_t(asIPv4 ? AF_INET : AF_INET6)
        storage.sin6_port = address.port.bigEndian
        if asIPv4 {
            storage.sin6_flowinfo = UInt32(truncatingIfNeeded: address.host).bigEndian
        } else {
            storage.sin6_addr = unsafe unsafeBitCast(address.host.bigEndian, to: in6_addr.self)
        }
    }

    var address: InternetAddress {
        let port = UInt16(bigEndian: storage.sin6_port)
        if storage.sin6_family == AF_INET {
            return (0xffff_0000_0000 | UInt128(UInt32(bigEndian: storage.sin6_flowinfo)), port)
        }
        return (UInt128(bigEndian: unsafe unsafeBitCast(storage.sin6_addr, to: UInt128.self)), port)
    }

    mutating func withPointer<Result>(
        _ body: (UnsafeMutablePointer<sockaddr>, inout socklen_t) -> Result
    ) -> Result {
        var length = socklen_t(MemoryLayout<sockaddr_in6>.size)
        return unsafe withUnsafeMutablePointer(to: &storage) {
            unsafe body(UnsafeMutableRawPointer($0).assumingMemoryBound(to: sockaddr.self), &length)
        }
    }
}
