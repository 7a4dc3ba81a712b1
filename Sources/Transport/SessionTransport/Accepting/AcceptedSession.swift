internal import SessionCore
import TaskModel
internal import Wire

final class AcceptedSession {
    let handle: TransportHandle
    let link: OutgoingLink
    let role: Role
    let keyName: String?
    /// That of its last connection; nil unless that was over tcp.
    var publicKey: String?
    /// The connection of the session; nil while there is none.
    var route: Route?
    /// The attachments that are arriving over this connection.
    var pieces = PieceAssembly()
    var arriving: ArrivingBytes?
    /// The fields that the server granted. They are sent again when the session resumes.
    var grantedFields: [Field] = []
    /// Whether the server was notified of the session, so that it must also be notified of its end.
    var isAnnounced = false
    var hearing = Hearing(isWorker: false, machine: nil)
    /// Only a worker has one.
    let processToken: UInt64?

    init(_ handle: TransportHandle, _ link: OutgoingLink, hello: Handshake, keyName: String?, route: Route) {
        self.handle = handle
        self.link = link
        role = hello.role
        processToken = hello.fields["life"]?.unsigned
        self.keyName = keyName
        self.route = route
    }
}
