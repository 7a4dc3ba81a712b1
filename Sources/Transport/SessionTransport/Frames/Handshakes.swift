package import TaskModel
package import Wire

/// Why a peer is refused, at its hello or later. The raw values are used on the wire.
package enum RefusalCode: String, Sendable {
    case version, role, python, cloudpickle, limit, session, malformed, epoch, unauthorised, field
    /// The session is known, but not on this connection. The peer must send a new hello.
    case hello
    /// This scheduler does not lead. The peer keeps its session, and tries the next address.
    case standby
}

/// A refusal as received. The code is text, because a peer with any protocol number may send one.
package struct Refusal: Error, Hashable, Sendable, CustomStringConvertible {
    package let code: String
    /// The handshake field that caused the refusal, or empty.
    package let field: String
    package let message: String

    package init(code: String, field: String, message: String) {
        self.code = code
        self.field = field
        self.message = message
    }

    package var description: String { field.isEmpty ? message : "\(message) [\(code): \(field)]" }
}

/// What a peer stated about itself when it opened a session.
package struct Hello: Sendable {
    package let role: Role
    package let session: SessionID
    package let fields: [Field]
    /// The name of the key that the peer used; nil over ipc and inproc.
    package let keyName: String?

    package init(role: Role, session: SessionID, fields: [Field], keyName: String?) {
        self.role = role
        self.session = session
        self.fields = fields
        self.keyName = keyName
    }
}

/// What the scheduler granted to a session.
package struct Welcome: Sendable {
    package let epoch: Epoch
    package let fields: [Field]

    package init(epoch: Epoch, fields: [Field]) {
        self.epoch = epoch
        self.fields = fields
    }
}
