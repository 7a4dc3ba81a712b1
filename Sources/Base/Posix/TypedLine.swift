/// A line of a file that people edit.
package struct TypedLine {
    /// From 1, as an editor shows it.
    package let number: Int
    /// Without blanks at either end. It is not empty.
    package let text: String

    /// The lines that are not blank, whichever editor has saved the file: with any line ends, and in UTF-8 or
    /// UTF-16 with a byte order mark. `python/src/isthmus/_transport/keys.py` has the same rules.
    package static func all(in bytes: [UInt8]) -> [TypedLine] {
        let text = String(decoding: ByteOrderMark.utf8Text(of: bytes), as: UTF8.self)
        let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        return lines.enumerated().compactMap { index, line in
            guard let first = line.firstIndex(where: { !$0.isWhitespace }),
                let last = line.lastIndex(where: { !$0.isWhitespace })
            else { return nil }
            return TypedLine(number: index + 1, text: String(line[first...last]))
        }
    }

    /// The words, which blanks or tabs separate. The last of `count` words is the rest of the line.
    package func words(atMost count: Int = .max) -> [String] {
        text.split(maxSplits: count - 1, whereSeparator: \.isWhitespace).map {
            String($0.drop(while: \.isWhitespace))
        }
    }
}
