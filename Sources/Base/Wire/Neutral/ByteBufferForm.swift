// SwiftNIO's `ByteBuffer` encodes itself as text in base64, but Python should get `bytes`. The client does
// not depend on SwiftNIO, so it knows that type by its name, and converts the text.

private let digits = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
private let digitValues = (0...255).map { UInt32(digits.firstIndex(of: UInt8($0)) ?? 0) }
private let padding = UInt8(ascii: "=")

func isByteBuffer<T>(_ type: T.Type) -> Bool {
    // Finding a name is slow, and most types that are one string are enums or hold only that string.
    MemoryLayout<T>.size > MemoryLayout<String>.size && String(reflecting: type) == "NIOCore.ByteBuffer"
}

func bytes(ofBase64 text: String) -> [UInt8] {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(text.utf8.count / 4 * 3)
    var (bits, count) = (UInt32(0), 0)
    for digit in text.utf8 where digit != padding {
        bits = bits << 6 | digitValues[Int(digit)]
        count += 6
        guard count >= 8 else { continue }
        count -= 8
        bytes.append(UInt8(truncatingIfNeeded: bits >> count))
    }
    return bytes
}

func base64(of bytes: [UInt8]) -> String {
    var text: [UInt8] = []
    text.reserveCapacity((bytes.count + 2) / 3 * 4)
    var (bits, count) = (0, 0)
    for byte in bytes {
        bits = bits << 8 | Int(byte)
        count += 8
        while count >= 6 {
            count -= 6
            text.append(digits[bits >> count & 63])
        }
    }
    if count > 0 { text.append(digits[bits << (6 - count) & 63]) }
    while !text.count.isMultiple(of: 4) { text.append(padding) }
    return String(decoding: text, as: UTF8.self)
}
