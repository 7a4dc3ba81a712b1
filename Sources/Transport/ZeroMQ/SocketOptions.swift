internal import CZeroMQ

extension Socket {
    package enum IntegerOption: Sendable {
        /// How long unsent messages are kept after the socket is closed, in milliseconds.
        case linger
        /// The maximum number of queued messages per peer; 0 for no limit.
        case sendHighWaterMark, receiveHighWaterMark
        /// 1: a router reports unknown peers instead of silently dropping their messages.
        case routerMandatory
        /// The maximum duration of libzmq's own handshake, in milliseconds.
        case handshakeInterval
        /// The delay between reconnects, in milliseconds. It doubles from the first value up to the second.
        case reconnectInterval, reconnectIntervalMax
        /// The interval of libzmq's own pings, and the time after which a silent connection is dropped, in
        /// milliseconds.
        case heartbeatInterval, heartbeatTimeout
        /// How long one attempt to open a TCP connection may take, in milliseconds.
        case connectTimeout
        case ipv6

        var code: Int32 {
            switch self {
            case .linger: ZMQ_LINGER
            case .sendHighWaterMark: ZMQ_SNDHWM
            case .receiveHighWaterMark: ZMQ_RCVHWM
            case .routerMandatory: ZMQ_ROUTER_MANDATORY
            case .handshakeInterval: ZMQ_HANDSHAKE_IVL
            case .reconnectInterval: ZMQ_RECONNECT_IVL
            case .reconnectIntervalMax: ZMQ_RECONNECT_IVL_MAX
            case .heartbeatInterval: ZMQ_HEARTBEAT_IVL
            case .heartbeatTimeout: ZMQ_HEARTBEAT_TIMEOUT
            case .connectTimeout: ZMQ_CONNECT_TIMEOUT
            case .ipv6: ZMQ_IPV6
            }
        }
    }

    package enum TextOption: Sendable {
        /// Keys with 40 characters of Z85.
        case curvePublicKey, curveSecretKey, curveServerKey

        var code: Int32 {
            switch self {
            case .curvePublicKey: ZMQ_CURVE_PUBLICKEY
            case .curveSecretKey: ZMQ_CURVE_SECRETKEY
            case .curveServerKey: ZMQ_CURVE_SERVERKEY
            }
        }
    }

    /// Must be called before `bind` or `connect`.
    package func set(_ option: IntegerOption, _ value: Int32) throws(ZeroMQError) {
        let code = unsafe withUnsafeBytes(of: value) { bytes in
            unsafe zmq_setsockopt(pointer, option.code, bytes.baseAddress, bytes.count)
        }
        guard code == 0 else { throw ZeroMQError("set \(option) to \(value)") }
    }

    /// Must be called before `bind` or `connect`. Errors never contain the value, because it may be a key.
    package func set(_ option: TextOption, _ value: String) throws(ZeroMQError) {
        guard unsafe zmq_setsockopt(pointer, option.code, value, value.utf8.count) == 0 else {
            throw ZeroMQError("set \(option)")
        }
    }

    /// The maximum size of an accepted message part. A peer that sends a larger one is disconnected.
    package func setMessageBytesMax(_ bytes: Int) throws(ZeroMQError) {
        let code = unsafe withUnsafeBytes(of: Int64(bytes)) { value in
            unsafe zmq_setsockopt(pointer, ZMQ_MAXMSGSIZE, value.baseAddress, value.count)
        }
        guard code == 0 else { throw ZeroMQError("set the largest message to \(bytes) bytes") }
    }
}
