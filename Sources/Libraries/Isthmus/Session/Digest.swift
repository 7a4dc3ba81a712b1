import Ciphers

/// BLAKE2b with a digest of 16 bytes. Such digests are stored: they identify definitions, cached results and
/// the calls of steps.
package func blake2b128(_ message: [UInt8]) -> [UInt8] { blake2b(message, digestBytes: 16) }

extension Sequence<UInt8> {
    var hexadecimal: String { map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() }
}
