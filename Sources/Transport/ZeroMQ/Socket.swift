internal import CZeroMQ

/// Owns a ZeroMQ socket. Only one thread may use it at a time. No method blocks.
@safe package struct Socket: ~Copyable {
    package enum Kind: Sendable {
        case dealer, router, pair

        var code: Int32 {
            switch self {
            case .dealer: ZMQ_DEALER
            case .router: ZMQ_ROUTER
            case .pair: ZMQ_PAIR
            }
        }
    }

    /// The result of `send`.
    package enum Sent: Hashable, Sendable {
        case sent
        /// The high-water mark has been reached.
        case wouldBlock
        /// The router does not know this peer, or no longer does.
        case unreachable
    }

    let pointer: UnsafeMutableRawPointer
    private let context: Context

    package init(_ kind: Kind, in context: Context) throws(ZeroMQError) {
        guard let pointer = unsafe zmq_socket(context.pointer, kind.code) else {
            throw ZeroMQError("zmq_socket(\(kind))")
        }
        unsafe self.pointer = unsafe pointer
        self.context = context
    }

    deinit { unsafe zmq_close(pointer) }

    package func bind(_ address: String) throws(ZeroMQError) {
        guard unsafe zmq_bind(pointer, address) == 0 else { throw ZeroMQError("bind to \(address)") }
    }

    package func connect(_ address: String) throws(ZeroMQError) {
        guard unsafe zmq_connect(pointer, address) == 0 else { throw ZeroMQError("connect to \(address)") }
    }

    /// Receives the next message part. Returns false if none is waiting.
    package func receive(into message: inout Message) -> Bool {
        while unsafe zmq_msg_recv(message.pointer, pointer, ZMQ_DONTWAIT) < 0 {
            let code = zmq_errno()
            if code == EAGAIN { return false }
            // Any other error means that the socket is closed or used by two threads at once.
            precondition(code == EINTR, ZeroMQError("zmq_msg_recv").description)
        }
        return true
    }

    /// Sends a message part. The message is empty afterwards, unless sending failed.
    package func send(_ message: inout Message, more: Bool) -> Sent {
        let flags = ZMQ_DONTWAIT | (more ? ZMQ_SNDMORE : 0)
        while unsafe zmq_msg_send(message.pointer, pointer, flags) < 0 {
            let code = zmq_errno()
            if code == EAGAIN { return .wouldBlock }
            if code == EHOSTUNREACH { return .unreachable }
            precondition(code == EINTR, ZeroMQError("zmq_msg_send").description)
        }
        return .sent
    }

    /// Whether a message part is waiting. Reading this also re-arms `descriptor`.
    package var hasInput: Bool { integer(ZMQ_EVENTS) & ZMQ_POLLIN != 0 }

    /// Becomes readable when the state of the socket has changed. Check `hasInput` then and after every
    /// send, because the descriptor does not stay readable until all input has been received.
    package var descriptor: Int32 { integer(ZMQ_FD) }

    /// The last address that was bound or connected to, with the port that the system chose.
    package var lastEndpoint: String {
        var bytes = [CChar](repeating: 0, count: 1_024)
        var count = bytes.count
        guard unsafe zmq_getsockopt(pointer, ZMQ_LAST_ENDPOINT, &bytes, &count) == 0 else { return "" }
        return String(decoding: bytes.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    private func integer(_ option: Int32) -> Int32 {
        var value: Int32 = 0
        var size = MemoryLayout<Int32>.size
        let code = unsafe zmq_getsockopt(pointer, option, &value, &size)
        precondition(code == 0, "zmq_getsockopt(\(option)) fails on an open socket")
        return value
    }
}
