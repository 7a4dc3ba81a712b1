// The wrapper of libcrypto. The unsafe code lends buffers to C after it has checked their sizes, and C keeps
// no pointer.

internal import CLibcrypto

/// Authenticated encryption with one key. Sealed bytes are the encrypted bytes followed by their tag.
package struct AEAD: Sendable {
    package enum Algorithm: Sendable { case aes256GCM, chaCha20Poly1305 }

    package static let keyBytes = Int(ISTHMUS_KEY_BYTES)
    package static let nonceBytes = Int(ISTHMUS_NONCE_BYTES)
    package static let tagBytes = Int(ISTHMUS_TAG_BYTES)

    /// False on a machine without libcrypto, where nothing can be sealed or opened.
    package static var isAvailable: Bool { isthmus_libcrypto_load() }

    private let algorithm: Algorithm
    private let key: [UInt8]

    package init(_ algorithm: Algorithm, key: [UInt8]) {
        precondition(key.count == Self.keyBytes, "a key has \(Self.keyBytes) bytes")
        self.algorithm = algorithm
        self.key = key
    }

    /// Writes the sealed bytes to the end of `output`. Returns false if libcrypto has no memory.
    package func seal(
        _ plain: RawSpan, nonce: [UInt8], associated: [UInt8] = [], toEndOf output: inout MutableRawSpan
    ) -> Bool {
        let offset = output.byteCount - plain.byteCount - Self.tagBytes
        precondition(offset >= 0, "the output is too short")
        return unsafe output.withUnsafeMutableBytes {
            unsafe run(encrypts: true, nonce, associated, plain, into: $0.baseAddress! + offset)
        }
    }

    /// Returns nil if libcrypto has no memory.
    package func seal(_ plain: [UInt8], nonce: [UInt8], associated: [UInt8] = []) -> [UInt8]? {
        var sealed = [UInt8](repeating: 0, count: plain.count + Self.tagBytes)
        return unsafe run(encrypts: true, nonce, associated, plain.span.bytes, into: &sealed) ? sealed : nil
    }

    /// Returns nil unless the bytes were sealed with this key, nonce and associated data.
    package func open(_ sealed: RawSpan, nonce: [UInt8], associated: [UInt8] = []) -> [UInt8]? {
        let count = sealed.byteCount - Self.tagBytes
        guard count >= 0 else { return nil }
        var isGenuine = false
        let plain = unsafe [UInt8](unsafeUninitializedCapacity: count) { buffer, initialized in
            isGenuine = unsafe run(encrypts: false, nonce, associated, sealed, into: buffer.baseAddress)
            initialized = isGenuine ? count : 0
        }
        return isGenuine ? plain : nil
    }

    /// Decrypts to `output` from `offset` on. If it returns false, what it has written must not be used.
    package func open(_ sealed: RawSpan, nonce: [UInt8], into output: inout MutableRawSpan, at offset: Int)
        -> Bool
    {
        let count = sealed.byteCount - Self.tagBytes
        precondition(
            count > 0 && offset >= 0 && count <= output.byteCount - offset, "the output is too short")
        return unsafe output.withUnsafeMutableBytes {
            unsafe run(encrypts: false, nonce, [], sealed, into: $0.baseAddress! + offset)
        }
    }

    package func open(_ sealed: [UInt8], nonce: [UInt8], associated: [UInt8] = []) -> [UInt8]? {
        open(unsafe sealed.span.bytes, nonce: nonce, associated: associated)
    }

    private func run(
        encrypts: Bool, _ nonce: [UInt8], _ associated: [UInt8], _ input: RawSpan,
        into output: UnsafeMutableRawPointer?
    ) -> Bool {
        precondition(nonce.count == Self.nonceBytes, "a nonce has \(Self.nonceBytes) bytes")
        guard let count = Int32(exactly: input.byteCount - (encrypts ? 0 : Self.tagBytes)) else {
            return false
        }
        return unsafe input.withUnsafeBytes {
            unsafe isthmus_aead(
                algorithm == .chaCha20Poly1305, encrypts, key, nonce, associated, Int32(associated.count),
                $0.baseAddress, count, output)
        }
    }
}

/// The HMAC-SHA-256 of a message.
package func hmacSHA256(of message: [UInt8], key: [UInt8]) -> [UInt8] {
    var code = [UInt8](repeating: 0, count: Int(ISTHMUS_MAC_BYTES))
    guard unsafe isthmus_hmac_sha256(key, Int32(key.count), message, message.count, &code) else {
        // HMAC accepts every key and message, so only a lack of memory or a broken library leads here.
        fatalError("libcrypto cannot compute HMAC-SHA-256")
    }
    return code
}
