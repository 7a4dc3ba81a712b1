package import TaskModel

extension Limits {
    /// The values of one call together, and so one message. They are part of a frame, which has to stay
    /// below `frameBytesAcceptedMax`.
    package static let serviceValueBytesMax = 8 << 20
    /// Smaller code is part of each stored function that has it. Larger code is sent apart, in pieces.
    package static let inlineCodeBytesMax = 1 << 20
    package static let codePieceBytes = serviceValueBytesMax / 2
    /// The name of a queue, a lock or the like. Listings show it.
    package static let serviceNameBytesMax = 255
    /// A reply is closed at this size, so that other records of the link get their turn.
    package static let replyBytes = 256 << 10
    /// The calls of one session that wait at the same time, such as streams and requests for locks.
    package static let openCallsMax = 65_536
    /// The values of such calls, which are those of puts that wait for room.
    package static let openCallBytesMax = 256 << 20
    /// The default size of all that the services keep. It is in the scheduler's memory and in snapshots.
    package static let serviceBytesMax = 1 << 30
}
