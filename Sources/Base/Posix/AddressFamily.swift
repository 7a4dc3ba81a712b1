internal import Glibc

/// The family of a numeric IP address.
package enum AddressFamily: Hashable, Sendable {
    case ipv4, ipv6
}

/// Nil if `host` is a name. IPv6 addresses are written without brackets and may have a zone.
package func addressFamily(of host: String) -> AddressFamily? {
    var address = in6_addr()
    if unsafe inet_pton(AF_INET, host, &address) == 1 { return .ipv4 }
    let number = host.split(separator: "%", maxSplits: 1).first.map(String.init) ?? host
    if unsafe inet_pton(AF_INET6, number, &address) == 1 { return .ipv6 }
    return nil
}
