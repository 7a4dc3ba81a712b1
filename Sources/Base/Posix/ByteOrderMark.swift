/// The bytes with which editors and shells on Windows begin a text file, and which name its encoding.
package enum ByteOrderMark {
    case utf8, utf16LittleEndian, utf16BigEndian

    /// Nil if the file has none.
    package init?(of file: [UInt8]) {
        switch Array(file.prefix(2)) {
        case [0xff, 0xfe]: self = .utf16LittleEndian
        case [0xfe, 0xff]: self = .utf16BigEndian
        case _ where file.starts(with: "\u{FEFF}".utf8): self = .utf8
        default: return nil
        }
    }

    /// The text of a file in UTF-8, without its mark. A file without a mark is returned as it is.
    package static func utf8Text(of file: [UInt8]) -> [UInt8] {
        guard let mark = ByteOrderMark(of: file) else { return file }
        if mark == .utf8 { return Array(file.dropFirst(3)) }
        let high = mark == .utf16BigEndian ? 0 : 1
        let units = stride(from: 2, to: file.count - 1, by: 2).map {
            UInt16(file[$0 + high]) << 8 | UInt16(file[$0 + 1 - high])
        }
        return Array(String(decoding: units, as: UTF16.self).utf8)
    }
}
