// What members say about each other. A member is one process, and has a new id after a restart.
//
// A claim says whether a member lives. Anybody may make one, but only the member itself raises its
// incarnation, and so refutes all earlier claims. A profile says what the member is. It has a revision of its
// own, so that the frequent claims stay small.

/// 64 random bits; for a worker, its process token.
package typealias MemberID = UInt64

/// An IPv6 address, or an IPv4 address that is mapped to one, with a UDP port.
package struct Endpoint: Hashable, Sendable {
    package var host: UInt128
    package var port: UInt16

    package init(host: UInt128, port: UInt16) { (self.host, self.port) = (host, port) }

    package var isIPv4: Bool { host >> 32 == 0xffff }
    package var isWildcard: Bool { host == 0 || host == 0xffff_0000_0000 }
    package var isLoopback: Bool { host == 1 || host >> 24 == 0xff_ff7f }

    /// A wildcard or loopback address in a packet means the machine that the packet came from.
    func seen(from source: Endpoint) -> Endpoint {
        isWildcard || (isLoopback && !source.isLoopback) ? Endpoint(host: source.host, port: port) : self
    }
}

/// Within one incarnation, a later case overrides an earlier one.
package enum MemberState: UInt8, Sendable, CaseIterable {
    case alive, suspected, dead, left

    package var isGone: Bool { self == .dead || self == .left }
}

package struct Claim: Hashable, Sendable {
    package let member: MemberID
    /// For a suspicion, the member whose probe has failed; 0 if that is not known.
    package let accuser: MemberID
    package let incarnation: UInt32
    package let state: MemberState

    package init(_ member: MemberID, _ state: MemberState, incarnation: UInt32, accuser: MemberID = 0) {
        (self.member, self.state, self.incarnation, self.accuser) = (member, state, incarnation, accuser)
    }

    func overrides(_ other: Claim) -> Bool {
        if other.state == .left || state == .left { return other.state != .left }
        return (incarnation, state.rawValue) > (other.incarnation, other.state.rawValue)
    }
}

package struct Profile: Hashable, Sendable {
    package enum Role: UInt8, Sendable, CaseIterable { case worker, scheduler }

    package var endpoint: Endpoint
    package var revision: UInt32 = 0
    package let role: Role
    /// The epoch in which a scheduler leads; 0 for all others.
    package var epoch: UInt64 = 0
    package let name: String
    package let version: String
    /// For people, as in `slots=8,gpu=2`.
    package let offer: String
    /// Where a scheduler accepts workers, separated by commas.
    package let addresses: String

    /// Texts that are too long for a packet are cut, and end in an ellipsis.
    package init(
        _ role: Role, at endpoint: Endpoint, name: String, version: String, offer: String, addresses: String
    ) {
        (self.role, self.endpoint) = (role, endpoint)
        (self.name, self.version) = (Self.cut(name), Self.cut(version))
        (self.offer, self.addresses) = (Self.cut(offer), Self.cut(addresses))
    }

    private static func cut(_ text: String) -> String {
        guard text.utf8.count > UInt8.max else { return text }
        let ellipsis = "…"
        var text = text
        while text.utf8.count + ellipsis.utf8.count > UInt8.max { text.unicodeScalars.removeLast() }
        return text + ellipsis
    }
}

package struct Member: Hashable, Sendable {
    package let claim: Claim
    package var profile: Profile

    package init(_ claim: Claim, _ profile: Profile) { (self.claim, self.profile) = (claim, profile) }
}
