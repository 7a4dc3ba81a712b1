internal import TaskModel
package import Wire

extension NeutralValue {
    /// Reads one JSON value (RFC 8259). A number with a fraction or an exponent is a float, and any other
    /// an integer.
    package init(json text: String) throws(NeutralError) {
        var reader = JSONReader(bytes: Array(text.utf8))
        self = try reader.value(depth: 0)
        reader.skipSpace()
        guard reader.next == nil else { throw reader.expected("the end") }
    }
}

/// Foundation's decoder would lose the order of keys and the difference between 1 and 1.0, and a Python
/// consumer sees both.
private struct JSONReader {
    let bytes: [UInt8]
    var position = 0

    var next: UInt8? { position < bytes.count ? bytes[position] : nil }

    func expected(_ what: String) -> NeutralError {
        NeutralError("invalid JSON at byte \(position): expected \(what)")
    }

    mutating func skipSpace() {
        while let next, next == 0x20 || next == 0x0a || next == 0x0d || next == 0x09 { position += 1 }
    }

    mutating func value(depth: Int) throws(NeutralError) -> NeutralValue {
        skipSpace()
        if take("\"") { return .string(try restOfString()) }
        if take("[") { return try restOfArray(depth) }
        if take("{") { return try restOfObject(depth) }
        if take(word: "true") { return .bool(true) }
        if take(word: "false") { return .bool(false) }
        if take(word: "null") { return .null }
        return try number()
    }

    private mutating func take(_ character: Unicode.Scalar) -> Bool {
        guard next == UInt8(ascii: character) else { return false }
        position += 1
        return true
    }

    private mutating func take(word: String) -> Bool {
        guard bytes[position...].starts(with: word.utf8) else { return false }
        position += word.utf8.count
        return true
    }

    private mutating func takeAfterSpace(_ character: Unicode.Scalar) -> Bool {
        skipSpace()
        return take(character)
    }

    private func check(_ depth: Int) throws(NeutralError) {
        guard depth < Limits.neutralDepthMax else {
            throw NeutralError("arrays and objects more than \(Limits.neutralDepthMax) deep in each other")
        }
    }

    private mutating func restOfArray(_ depth: Int) throws(NeutralError) -> NeutralValue {
        try check(depth)
        var elements: [NeutralValue] = []
        if takeAfterSpace("]") { return .array(elements) }
        repeat { elements.append(try value(depth: depth + 1)) } while takeAfterSpace(",")
        guard take("]") else { throw expected("a comma or ]") }
        return .array(elements)
    }

    private mutating func restOfObject(_ depth: Int) throws(NeutralError) -> NeutralValue {
        try check(depth)
        var pairs: [NeutralPair] = []
        if takeAfterSpace("}") { return .map(pairs) }
        repeat {
            guard takeAfterSpace("\"") else { throw expected("a key in double quotes") }
            let key = try restOfString()
            guard takeAfterSpace(":") else { throw expected("a colon") }
            pairs.append(NeutralPair(.string(key), try value(depth: depth + 1)))
        } while takeAfterSpace(",")
        guard take("}") else { throw expected("a comma or }") }
        return .map(pairs)
    }

    private mutating func number() throws(NeutralError) -> NeutralValue {
        let start = position
        _ = take("-")
        if !take("0") { try digits(or: position == start ? "a value" : "a digit") }
        let endOfInteger = position
        if take(".") { try digits(or: "a digit") }
        if take("e") || take("E") {
            _ = take("+") || take("-")
            try digits(or: "a digit")
        }
        let text = String(decoding: bytes[start..<position], as: UTF8.self)
        if position == endOfInteger {
            if let number = Int64(text) { return .int(number) }
            if let number = UInt64(text) { return .unsigned(number) }
        } else if let number = Double(text), number.isFinite {
            return .float(number)
        }
        throw NeutralError("the number at byte \(start) does not fit into 64 bits; send it as a string")
    }

    private mutating func digits(or what: String) throws(NeutralError) {
        let start = position
        while let next, next >= 0x30, next <= 0x39 { position += 1 }
        guard position > start else { throw expected(what) }
    }

    private mutating func restOfString() throws(NeutralError) -> String {
        var text: [UInt8] = []
        while true {
            let start = position
            while let next, next >= 0x20, next != 0x22, next != 0x5c { position += 1 }
            text += bytes[start..<position]
            if take("\"") { return String(decoding: text, as: UTF8.self) }
            guard take("\\") else { throw expected("a closing quote; control characters need an escape") }
            text += try restOfEscape().utf8
        }
    }

    private static let escapes: [(Unicode.Scalar, Unicode.Scalar)] = [
        ("\"", "\""), ("\\", "\\"), ("/", "/"), ("n", "\n"), ("r", "\r"), ("t", "\t"), ("b", "\u{8}"),
        ("f", "\u{c}"),
    ]

    private mutating func restOfEscape() throws(NeutralError) -> Unicode.Scalar {
        guard take("u") else {
            for (letter, meaning) in Self.escapes where take(letter) { return meaning }
            throw expected("an escape such as \\n or \\u00e9")
        }
        var code = try codeUnit()
        if (0xd800..<0xdc00).contains(code), take(word: "\\u") {
            let low = try codeUnit()
            if (0xdc00..<0xe000).contains(low) { code = 0x1_0000 + (code - 0xd800) << 10 + (low - 0xdc00) }
        }
        guard let scalar = Unicode.Scalar(code) else { throw expected("both halves of a surrogate pair") }
        return scalar
    }

    private mutating func codeUnit() throws(NeutralError) -> UInt32 {
        var code: UInt32 = 0
        for _ in 0..<4 {
            guard let next, let digit = Character(Unicode.Scalar(next)).hexDigitValue else {
                throw expected("a hexadecimal digit")
            }
            code = code << 4 | UInt32(digit)
            position += 1
        }
        return code
    }
}
