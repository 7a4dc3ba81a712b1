internal import Posix

/// Where the control API listens. Over TCP, TLS and tokens are always required.
package enum ControlEndpoint: Sendable {
    /// A socket that only this user can open, in a folder of mode 0700.
    case unix(path: String)
    /// PEM files with the server's certificate chain and its key. Port 0 lets the system choose.
    case tcp(host: String, port: Int, certificate: String, key: String, tokens: BearerTokens)
}

/// Why the control API cannot listen or connect, with a hint what to do.
package struct ControlEndpointError: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
