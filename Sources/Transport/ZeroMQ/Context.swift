internal import CZeroMQ

/// A libzmq context, with its IO thread and its names for `inproc` addresses. Sockets keep their context
/// alive.
@safe package final class Context: Sendable {
    // According to libzmq's documentation, a context can be used from any thread. The pointer never changes.
    nonisolated(unsafe) let pointer: UnsafeMutableRawPointer

    /// - Parameter socketsMax: the maximum number of sockets, not of connections. A listening socket serves
    ///   any number of peers.
    package init(socketsMax: Int32 = 1_023) {
        guard let pointer = unsafe zmq_ctx_new() else { preconditionFailure("libzmq: no memory") }
        unsafe self.pointer = unsafe pointer
        unsafe zmq_ctx_set(pointer, ZMQ_MAX_SOCKETS, socketsMax)
        // When a socket is closed, its unsent messages are dropped, unless the socket has set a linger time.
        unsafe zmq_ctx_set(pointer, ZMQ_BLOCKY, 0)
    }

    deinit { unsafe zmq_ctx_term(pointer) }
}

/// Generates a CURVE key pair. Each key has 40 characters of Z85.
package func makeCurveKeyPair() throws(ZeroMQError) -> (publicKey: String, secretKey: String) {
    var publicKey = [CChar](repeating: 0, count: 41)
    var secretKey = [CChar](repeating: 0, count: 41)
    guard unsafe zmq_curve_keypair(&publicKey, &secretKey) == 0 else {
        throw ZeroMQError("zmq_curve_keypair")
    }
    return (text(publicKey), text(secretKey))
}

/// The public key for a secret key; nil if it is not a valid key.
package func curvePublicKey(ofSecret secret: String) -> String? {
    var publicKey = [CChar](repeating: 0, count: 41)
    guard secret.utf8.count == 40, unsafe zmq_curve_public(&publicKey, secret) == 0 else { return nil }
    return text(publicKey)
}

/// Encodes a key of 32 bytes as 40 characters of Z85.
package func z85(_ bytes: [UInt8]) -> String {
    precondition(bytes.count == 32, "a CURVE key has 32 bytes")
    var key = [CChar](repeating: 0, count: 41)
    unsafe zmq_z85_encode(&key, bytes, bytes.count)
    return text(key)
}

/// Decodes a valid key.
package func keyBytes(ofZ85 key: String) -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: 32)
    guard key.utf8.count == 40, unsafe zmq_z85_decode(&bytes, key) != nil else {
        preconditionFailure("a CURVE key has 40 characters of Z85")
    }
    return bytes
}

private func text(_ key: [CChar]) -> String {
    String(decoding: key.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
}
