// The unsafe code passes strings, and buffers with their lengths. A host of IPv6 is written in brackets.

internal import CPosix
internal import Glibc
internal import TaskModel

extension FileDescriptor {
    /// - Parameter host: a numeric address, the name of an interface or of a machine, or `*`.
    package static func listening(atHost host: String, port: UInt16) throws(PosixError) -> FileDescriptor {
        let made = unsafe cposix_tcp_listen(withoutBrackets(host), port, Int32(Limits.connectionBacklog))
        return FileDescriptor(owning: try checked("bind to tcp://\(host):\(port)", made))
    }

    /// Begins to connect. The host has to be numeric, because looking up a name would block.
    package static func connecting(toHost host: String, port: UInt16) throws(PosixError) -> FileDescriptor {
        FileDescriptor(owning: try checked("connect", unsafe cposix_tcp_connect(withoutBrackets(host), port)))
    }

    /// The next connection that waits at a listening socket, in non-blocking mode; nil if there is none.
    package func accept() throws(PosixError) -> FileDescriptor? {
        while true {
            let accepted = cposix_accept(rawValue)
            if accepted >= 0 { return FileDescriptor(owning: accepted) }
            switch errno {
            case EAGAIN: return nil
            // Only this connection has failed, or a signal has arrived.
            case ECONNABORTED, EPROTO, ENETDOWN, ENETUNREACH, EHOSTDOWN, EHOSTUNREACH, EINTR: continue
            default: throw PosixError("accept")
            }
        }
    }

    /// Ends a connection in both directions, so that the next read reports its end.
    package func shutDown() { _ = shutdown(rawValue, Int32(SHUT_RDWR)) }

    /// Sends small messages at once, and lets the kernel end a connection whose peer takes nothing.
    package func configureTCP() {
        func seconds(_ time: Interval) -> Int32 { Int32(time.nanoseconds / 1_000_000_000) }
        cposix_tcp_configure(
            rawValue, seconds(Limits.connectionHeartbeat), seconds(Limits.connectionStallMax))
    }
}

/// The numeric address of one end of a TCP socket.
package func tcpAddress(of descriptor: Int32, peer: Bool) throws(PosixError) -> (host: String, port: UInt16) {
    var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
    let port = unsafe cposix_tcp_address(descriptor, peer, &text, Int(NI_MAXHOST))
    _ = try checked("reading the address of a socket", port)
    let host = String(nulTerminated: text)
    return (host.contains(":") ? "[\(host)]" : host, UInt16(port))
}

private func withoutBrackets(_ host: String) -> String { host.filter { $0 != "[" && $0 != "]" } }
