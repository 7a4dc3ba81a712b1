import TaskModel

/// The one number for everything that running processes exchange. Processes with different numbers refuse
/// each other. Stored data does not depend on it. See docs/internals/wire-protocol.md.
package enum ProtocolVersion {
    package static let current: UInt16 = 2

    /// The field with the sender's release, in a handshake and in the first records of an executor's socket.
    package static let releaseField = Field("release", .string(ProductVersion.text))

    /// The message for a peer with another number. It is also read on the peer's side, so it names both.
    /// - Parameters:
    ///   - peer: what the other process is, such as "the scheduler".
    ///   - release: that of the peer, if it has named one.
    ///   - own: what this process is.
    package static func mismatch(_ peer: String, speaks number: UInt64, release: String?, own: String)
        -> String
    {
        // Protocol 1 has no field for the release.
        let known = release.map { String($0.prefix(Limits.releaseCharactersMax)) }
        let named = known ?? (number == 1 ? "0.5.0 or earlier" : "of an unknown release")
        return "\(peer) speaks protocol \(number) (Isthmus \(named)), and \(own) speaks protocol \(current) "
            + "(Isthmus \(ProductVersion.text)): install the same release of Isthmus for both, rebuild Swift "
            + "programs with it, and restart them"
    }
}

extension Limits {
    /// A peer chooses this text, and a refusal repeats it.
    fileprivate static let releaseCharactersMax = 32
}
