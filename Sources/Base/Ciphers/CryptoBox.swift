// The wrapper of libsodium, which libzmq uses too. The unsafe code lends buffers to C after it has checked
// their sizes, and C keeps no pointer.

internal import CSodium

/// NaCl's `crypto_box` between two key pairs. A box is a tag followed by the encrypted bytes.
package struct CryptoBox: Sendable {
    package static let keyBytes = 32
    package static let nonceBytes = 24
    package static let tagBytes = 16

    private var shared = [UInt8](repeating: 0, count: keyBytes)

    /// Returns nil for a public key that would make the shared key predictable.
    package init?(publicKey: [UInt8], secretKey: [UInt8]) {
        precondition(isSodiumReady && publicKey.count == Self.keyBytes && secretKey.count == Self.keyBytes)
        guard unsafe crypto_box_beforenm(&shared, publicKey, secretKey) == 0 else { return nil }
    }

    package static func newKeyPair() -> (publicKey: [UInt8], secretKey: [UInt8]) {
        precondition(isSodiumReady)
        var publicKey = [UInt8](repeating: 0, count: keyBytes)
        var secretKey = publicKey
        _ = unsafe crypto_box_keypair(&publicKey, &secretKey)
        return (publicKey, secretKey)
    }

    /// Turns the bytes from `offset` on into a box. The first `tagBytes` of them are the room for the tag.
    package func seal(_ bytes: inout MutableRawSpan, from offset: Int, nonce: [UInt8]) {
        let count = bytes.byteCount - offset - Self.tagBytes
        precondition(offset >= 0 && count >= 0 && nonce.count == Self.nonceBytes)
        unsafe bytes.withUnsafeMutableBytes {
            let tag = unsafe $0.baseAddress!.assumingMemoryBound(to: UInt8.self) + offset
            let text = unsafe tag + Self.tagBytes
            _ = unsafe crypto_box_detached_afternm(text, tag, text, UInt64(count), nonce, shared)
        }
    }

    /// Decrypts the box that begins at `offset` in its place. Returns false unless it is genuine.
    package func open(_ bytes: inout MutableRawSpan, from offset: Int, nonce: [UInt8]) -> Bool {
        precondition(offset >= 0 && nonce.count == Self.nonceBytes)
        let count = bytes.byteCount - offset - Self.tagBytes
        guard count >= 0 else { return false }
        return unsafe bytes.withUnsafeMutableBytes {
            let tag = unsafe $0.baseAddress!.assumingMemoryBound(to: UInt8.self) + offset
            let text = unsafe tag + Self.tagBytes
            return unsafe crypto_box_open_detached_afternm(text, text, tag, UInt64(count), nonce, shared) == 0
        }
    }

    package func seal(_ plain: [UInt8], nonce: [UInt8]) -> [UInt8] {
        precondition(nonce.count == Self.nonceBytes)
        var box = [UInt8](repeating: 0, count: Self.tagBytes + plain.count)
        _ = unsafe crypto_box_easy_afternm(&box, plain, UInt64(plain.count), nonce, shared)
        return box
    }

    /// Returns nil unless the box is genuine.
    package func open(_ box: ArraySlice<UInt8>, nonce: [UInt8]) -> [UInt8]? {
        precondition(nonce.count == Self.nonceBytes)
        guard box.count >= Self.tagBytes else { return nil }
        var plain = [UInt8](repeating: 0, count: box.count - Self.tagBytes)
        let code = unsafe crypto_box_open_easy_afternm(&plain, Array(box), UInt64(box.count), nonce, shared)
        return code == 0 ? plain : nil
    }
}

/// Bytes from the kernel's secure source.
package func randomBytes(_ count: Int) -> [UInt8] {
    precondition(isSodiumReady)
    var bytes = [UInt8](repeating: 0, count: count)
    unsafe randombytes_buf(&bytes, count)
    return bytes
}

/// BLAKE2b (RFC 7693) without a key. The digest has 16 to 64 bytes.
package func blake2b(_ message: [UInt8], digestBytes: Int) -> [UInt8] {
    precondition(isSodiumReady && (16...64).contains(digestBytes))
    var digest = [UInt8](repeating: 0, count: digestBytes)
    _ = unsafe crypto_generichash_blake2b(&digest, digestBytes, message, UInt64(message.count), nil, 0)
    return digest
}

/// The first use lets the library choose the code for this processor.
private let isSodiumReady = sodium_init() >= 0
