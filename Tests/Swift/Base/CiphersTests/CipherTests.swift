import Ciphers
import TestTraits
import Testing

/// The expected bytes were computed with Python's `cryptography` and `hmac`.
@Suite(.clockless) struct CipherTests {
    private static let algorithms: [AEAD.Algorithm] = [.aes256GCM, .chaCha20Poly1305]
    private let key = [UInt8](0..<32)
    private let nonce = [UInt8](0..<12)
    private let text = Array("isthmus".utf8)
    private let header = Array("header".utf8)

    private func hex(_ bytes: [UInt8]) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    @Test(
        arguments: zip(
            algorithms,
            [
                "2e71a273a890b101259e1b6431d2ec64246f24e5b8aa5b",
                "e0887c684462d6c285a779b7a7a6606fd8c72d460ae745",
            ]))
    func sealedBytesAreTheStandardOnes(_ algorithm: AEAD.Algorithm, expected: String) throws {
        let cipher = AEAD(algorithm, key: key)
        let sealed = try #require(cipher.seal(text, nonce: nonce, associated: header))
        #expect(hex(sealed) == expected)
        #expect(cipher.open(sealed, nonce: nonce, associated: header) == text)
    }

    @Test(
        arguments: zip(algorithms, ["f4c2db1dc38805a37b92171c5d0a81cc", "295a498b8841a1c5f55d4d606f731159"]))
    func anEmptyMessageIsAuthenticated(_ algorithm: AEAD.Algorithm, expected: String) throws {
        let cipher = AEAD(algorithm, key: key)
        let sealed = try #require(cipher.seal([], nonce: nonce))
        #expect(hex(sealed) == expected)
        #expect(cipher.open(sealed, nonce: nonce) == [])
        #expect(cipher.open(sealed.reversed(), nonce: nonce) == nil)
    }

    @Test(arguments: algorithms) func anyChangeIsRefused(_ algorithm: AEAD.Algorithm) throws {
        let cipher = AEAD(algorithm, key: key)
        let sealed = try #require(cipher.seal(text, nonce: nonce, associated: header))
        for index in sealed.indices {
            var changed = sealed
            changed[index] ^= 1
            #expect(cipher.open(changed, nonce: nonce, associated: header) == nil)
            #expect(cipher.open(Array(sealed[..<index]), nonce: nonce, associated: header) == nil)
        }
        #expect(cipher.open(sealed, nonce: nonce) == nil)
        #expect(cipher.open(sealed, nonce: nonce.reversed(), associated: header) == nil)
        #expect(AEAD(algorithm, key: key.reversed()).open(sealed, nonce: nonce, associated: header) == nil)
    }

    @Test func theHMACIsTheStandardOne() {
        let expected = "e3bda80623faa619f76120c6f61e0cf8030b99600735a1af45491132c7b5e14b"
        #expect(hex(hmacSHA256(of: text, key: key)) == expected)
    }
}
