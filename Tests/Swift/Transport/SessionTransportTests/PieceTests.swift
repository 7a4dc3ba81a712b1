import Posix
import SessionTransport
import TaskModel
import TestTraits
import Testing
import Wire
import ZeroMQ

/// Large attachments, over a channel whose messages must be small. libzmq ends the process if it has no
/// memory for a message.
@Suite(.exclusive) struct PieceTests {
    private let channel = LoopbackChannel()
    private let acceptor: Acceptor
    private let session: TransportHandle
    private let sizes = [0, 70_000, Limits.pieceBytesMax, 5, Limits.pieceBytesMax + 1, 5 << 20]

    init() throws {
        acceptor = try Acceptor(
            AcceptorConfiguration(addresses: [], epoch: Epoch(1)), over: channel, isLocal: false)
        channel.incoming = [(helloBytes(session: 5), [])]
        guard case .opened(let handle, _) = acceptor.next(now: MonotonicClock.now) else {
            throw WireError("the hello was not accepted")
        }
        session = handle
        acceptor.welcome(handle, fields: [], now: MonotonicClock.now)
        channel.sent = []
    }

    private func attachment(_ index: Int) -> [UInt8] {
        [UInt8](repeating: UInt8(index + 1), count: sizes[index])
    }

    /// What the scheduler sends for a frame with attachments of all sizes.
    private func messages() throws -> [LoopbackChannel.Content] {
        let link = try #require(acceptor.link(session))
        link.beginRecord(.submit)
        for index in sizes.indices { link.attach(attachment(index)) }
        link.endRecord()
        acceptor.flush(now: MonotonicClock.now)
        return channel.sent
    }

    private func received() -> ReceivedFrame? {
        while let event = acceptor.next(now: MonotonicClock.now) {
            if case .received(_, let frame) = event { return frame }
        }
        return nil
    }

    private func expectComplete(_ frame: ReceivedFrame) {
        #expect(frame.attachmentCount == sizes.count)
        for index in sizes.indices {
            frame.withBytes(of: index + 1) { bytes in
                #expect(bytes.copied(0..<bytes.byteCount) == attachment(index))
            }
        }
    }

    @Test func noMessageIsLargeAndAllBytesArrive() throws {
        let messages = try messages()
        #expect(messages.count > (5 << 20) / Limits.pieceBytesMax)
        for message in messages {
            #expect(message.attachments.reduce(0) { $0 + $1.count } <= Limits.pieceBytesMax)
        }
        // Both sides write the same frames, so the scheduler can also read them.
        channel.incoming = messages
        acceptor.flush(now: MonotonicClock.now)
        // One turn does not copy as much as this, so that other peers do not wait.
        #expect(received() == nil)
        acceptor.flush(now: MonotonicClock.now)
        expectComplete(try #require(received()))
    }

    @Test func aFrameThatIsSentAgainIsComplete() throws {
        let messages = try messages()
        channel.incoming = Array(messages.prefix(7)) + messages
        var frame: ReceivedFrame?
        for _ in 0..<4 where frame == nil {
            acceptor.flush(now: MonotonicClock.now)
            frame = received()
        }
        expectComplete(try #require(frame))
    }

    @Test func aFrameWithoutOneOfItsPiecesIsRefused() throws {
        var messages = try messages()
        messages.remove(at: 3)
        channel.incoming = messages
        channel.sent = []
        for _ in 0..<4 {
            acceptor.flush(now: MonotonicClock.now)
            #expect(received() == nil)
        }
        let answer = try #require(channel.sent.first { $0.frame[0] == 0 })
        let refusal = try Message(copying: answer.frame).withBytes { try Handshake(decoding: $0) }
        #expect(refusal.fields["code"]?.string == "malformed")
    }
}

/// Records what is sent, and delivers what the test tells it.
private final class LoopbackChannel: Channel {
    typealias Content = (frame: [UInt8], attachments: [[UInt8]])

    var incoming: [Content] = []
    var sent: [Content] = []

    var descriptor: Int32 { -1 }
    var hasInput: Bool { !incoming.isEmpty }
    var attachedBytesMax: Int { Limits.pieceBytesMax }

    func receive() -> RawFrame? {
        guard !incoming.isEmpty else { return nil }
        let content = incoming.removeFirst()
        let attachments = content.attachments.map { MessagePart(Message(copying: $0)) }
        return RawFrame(Message(copying: content.frame), attachments: attachments, peer: 1)
    }

    func send(_ frame: borrowing Message, _ attachments: [MessagePart], to peer: UInt32?) -> Socket.Sent {
        sent.append((frame.bytes, attachments.map { $0.message.bytes }))
        return .sent
    }

    func endTurn(now: Instant) {}
}
