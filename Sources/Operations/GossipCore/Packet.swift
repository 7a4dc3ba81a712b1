// A packet is one message, and as much news as fits behind it. The sizes are those of
// docs/internals/gossip.md.

package enum Message: Hashable, Sendable {
    /// Nothing but the news.
    case news
    case ping(number: UInt32)
    case ack(number: UInt32)
    /// Asks the recipient to ping the target, and to pass on its answer.
    case pingRequest(number: UInt32, target: MemberID)
    /// The target has not answered. This shows the prober that its own network works.
    case nack(number: UInt32)
    /// Asks whoever has an address for its digest. It is the only message without a recipient.
    case knock
    /// A hash of the sender's table: the answer to a knock, or the offer of the second half of an exchange.
    case digest(UInt64, isReturn: Bool)
    case pull(row: UInt32)
    /// The members of the packet are those from `row` on. `next` is 0 on the last page.
    case page(row: UInt32, next: UInt32)
}

package struct Packet: Hashable, Sendable {
    package let sender: MemberID
    package let recipient: MemberID
    package let message: Message
    package var claims: [Claim] = []
    package var members: [Member] = []

    package init(_ message: Message, from sender: MemberID, to recipient: MemberID) {
        (self.message, self.sender, self.recipient) = (message, sender, recipient)
    }

    /// The header, the message, two counts and the authentication tag.
    static let emptyBytes = 31 + 13 + 2 + 16

    /// The size of its datagram.
    package var bytes: Int {
        claims.reduce(Self.emptyBytes) { $0 + $1.bytes } + members.reduce(0) { $0 + $1.bytes }
    }
}

extension Claim {
    var bytes: Int { state == .suspected ? 21 : 13 }
}

extension Member {
    var bytes: Int {
        claim.bytes + 35 + profile.name.utf8.count + profile.version.utf8.count + profile.offer.utf8.count
            + profile.addresses.utf8.count
    }
}
