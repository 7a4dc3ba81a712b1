// The one place that takes secrets out of what other programs print (docs/deploy/security.md, "Secrets").

extension String {
    /// With `***` for all that has the shape of a secret, and for the secrets in this process's environment.
    /// Use it before a text is cut, which could part a secret from what shows that it is one.
    package var withoutSecrets: String {
        let text = Array(utf8)
        let shapes = SecretShapes(text)
        var isHidden = [Bool](repeating: false, count: text.count)
        for range in shapes.users + shapes.queries + shapes.values + KnownSecrets.own.places(in: text) {
            for index in range { isHidden[index] = true }
        }
        var shown: [UInt8] = []
        for index in text.indices {
            if !isHidden[index] {
                shown.append(text[index])
            } else if index == 0 || !isHidden[index - 1] {
                shown.append(contentsOf: "***".utf8)
            }
        }
        return String(decoding: shown, as: UTF8.self)
    }
}

extension FileDescriptor {
    /// The end of what a program has printed into this file, without secrets.
    package func lastWords(bytesMax: Int) -> String {
        // The text only adds to a report of the program's end, which an unreadable file must not replace.
        guard let length = try? size(), length > 0 else { return "" }
        let start = max(0, length - bytesMax)
        var bytes = [UInt8](repeating: 0, count: length - start)
        guard case .bytes(let count)? = try? self.read(into: &bytes, position: start) else { return "" }
        // A word that is cut may be the end of a secret.
        let whole = bytes[..<count].drop { start > 0 && !$0.isSpace }
        return String(decoding: whole, as: UTF8.self).withoutSecrets
    }
}

/// Where a text has secrets, by their looks. It parses no URL, because the URLs in errors are often those
/// that cannot be parsed. In doubt, it takes too much.
private struct SecretShapes {
    /// How the names of secrets end, in lower case and without separators.
    static let names = [
        "password", "passwd", "passphrase", "secret", "token", "credential", "credentials", "signature",
        "sig", "authorization", "apikey", "accesskey", "accountkey", "secretkey", "privatekey",
    ]
    /// The queries of these addresses have only options, which errors need to name.
    private static let schemesWithOptions = ["celery", "dask", "ray", "redis", "rediss"]
    /// The rest of a password is sought this far after a space or a line break in it.
    private static let passwordBytesMax = 256
    /// The same for a query. Signed URLs have up to a few kilobytes.
    private static let queryBytesMax = 4 << 10

    /// The users and passwords of URLs.
    private(set) var users: [Range<Int>] = []
    private(set) var queries: [Range<Int>] = []
    /// Those that follow the name of a secret.
    private(set) var values: [Range<Int>] = []
    private let text: [UInt8]

    init(_ original: [UInt8]) {
        text = original.map { (byte: UInt8) -> UInt8 in (65...90).contains(byte) ? byte + 32 : byte }
        for word in text.split(whereSeparator: \.isSpace) {
            var start = word.startIndex
            for index in word.indices where index >= start && word[index...].starts(with: "://".utf8) {
                readAddress(start..<index, in: word)
                start = index + 3
            }
            readAddress(start..<word.endIndex, in: word)
        }
        for name in text.split(whereSeparator: { !$0.isAlphanumeric && !$0.isAmong("_-") })
        where name.startIndex >= (values.last?.upperBound ?? 0) {
            readValue(after: name)
        }
    }

    /// - Parameter range: a part of the word before, between or after its `://`.
    private mutating func readAddress(_ range: Range<Int>, in word: ArraySlice<UInt8>) {
        let (address, before) = (text[range], word[..<range.lowerBound])
        let isWeb = before.ends(with: "http://") || before.ends(with: "https://")
        let hasOptions = Self.schemesWithOptions.contains { before.ends(with: "\($0)://") }
        // pip shows paths without their host.
        if let mark = address.firstIndex(among: "?"),
            before.isEmpty ? address[..<mark].firstIndex(among: "/") != nil : !hasOptions
        {
            // A query with a space in it goes on up to the last word of its line that has a parameter.
            let line = text[word.endIndex...].prefix(Self.queryBytesMax).prefix { !$0.isAmong("\n") }
            let last = line.split(whereSeparator: \.isSpace).last { word in
                word.firstIndex(among: "&").flatMap { word[$0...].firstIndex(among: "=") } != nil
            }
            queries.append(mark + 1..<unquoted(from: last?.startIndex ?? mark + 1).upperBound)
        }
        let host = address.prefix { !$0.isAmong("/?#") }
        if let end = endOfUser(in: address) {
            if before.isEmpty {
                // The scheme may be missing or mistyped.
                if let colon = address[..<end].firstIndex(among: ":") { users.append((colon + 1)..<end) }
            } else if !host.isEmpty, host.firstIndex(among: ":@") != nil || host.firstIndex(among: ".") == nil
            {
                users.append(range.lowerBound..<end)
            }
        } else if isWeb, !host.starts(with: "[".utf8), let colon = host.firstIndex(among: ":"),
            host[colon...].contains(where: \.isLetter)
        {
            // That is no port, but a password that is cut off, is wrapped, or has a space.
            let later = text[range.upperBound...].prefix(Self.passwordBytesMax)
            let ends = later.split(whereSeparator: \.isSpace).compactMap { endOfUser(in: $0) }
            users.append(range.lowerBound..<(ends.first ?? word.endIndex))
        }
    }

    /// The last `@` that does not begin a revision of Git.
    private func endOfUser(in word: ArraySlice<UInt8>) -> Int? {
        word.indices.last { word[$0].isAmong("@") && !word[..<$0].ends(with: ".git") }
    }

    /// Reads `name=value`, `"name": "value"`, `--name value` and `Bearer value`.
    private mutating func readValue(after name: ArraySlice<UInt8>) {
        let letters = ArraySlice(name.filter(\.isAlphanumeric))
        let isBearer = letters.elementsEqual("bearer".utf8)
        guard isBearer || Self.names.contains(where: { letters.ends(with: $0) }) else { return }
        var rest = text[name.endIndex...].drop { $0.isAmong(" \t") }
        let sign = rest.drop { $0.isAmong("\"'\\ ") }
        // With `==`, it is the name of a package.
        if sign.first?.isAmong(":=") == true, !sign.starts(with: "==".utf8) {
            rest = sign.dropFirst().drop { $0.isAmong(" \t\\") }
        } else if rest.startIndex == name.endIndex || !(isBearer || name.starts(with: "--".utf8)) {
            return
        }
        if let quote = rest.first, quote.isAmong("\"'") {
            let inner = rest.dropFirst()
            let end = inner.indices.first { (index: Int) -> Bool in
                text[index].isAmong("\n") || (text[index] == quote && !text[index - 1].isAmong("\\"))
            }
            values.append(inner.startIndex..<(end ?? inner.endIndex))
        } else if letters.ends(with: "authorization") {
            // Its first word is only the method.
            values.append(rest.startIndex..<(rest.firstIndex(among: "\n") ?? rest.endIndex))
        } else {
            values.append(unquoted(from: rest.startIndex))
        }
    }

    /// The rest of a word, without the punctuation of the sentence around it.
    private func unquoted(from start: Int) -> Range<Int> {
        var end = text[start...].firstIndex(where: \.isSpace) ?? text.count
        while end > start, text[end - 1].isAmong("`'\")]}>,.:;") { end -= 1 }
        return start..<end
    }
}

/// Finds the secrets of an environment in a text by their pieces, so also if they are cut, wrapped or
/// escaped.
private struct KnownSecrets: Sendable {
    static let own = KnownSecrets(inheritedEnvironment())

    /// Hiding a shorter value wherever it stands would garble messages, and give the value away.
    private static let secretBytesMin = 6
    /// Shorter values in a query are options.
    private static let signatureBytesMin = 16
    private static let pieceBytes = UInt64.bitWidth / 8
    /// These name a secret only as the last word of a variable's name.
    private static let lastWords = ["key", "pass", "pwd", "pat", "auth"]

    /// By their length.
    private var pieces: [Int: Set<UInt64>] = [:]

    private init(_ environment: [String]) {
        for variable in environment {
            let name = variable.prefix { $0 != "=" }
            let value = String(variable.dropFirst(name.count + 1))
            let bytes = Array(value.utf8)
            let words: [Substring] = name.lowercased().split(whereSeparator: { !$0.isLetter })
            let isNamed =
                Self.lastWords.contains(String(words.last ?? ""))
                || words.contains { word in SecretShapes.names.contains { word.hasSuffix($0) } }
            // Such a variable often names the file that has the secret.
            if isNamed, !fileExists(value) { add(bytes[...]) }
            guard bytes.indices.contains(where: { bytes[$0...].starts(with: "://".utf8) }) else { continue }
            let shapes = SecretShapes(bytes)
            for user in shapes.users { add(bytes[user].after(":")) }
            for pair in shapes.queries.flatMap({ bytes[$0].split(whereSeparator: { $0.isAmong("&") }) })
            where pair.after("=").count >= Self.signatureBytesMin {
                add(pair.after("="))
            }
        }
    }

    private mutating func add(_ secret: ArraySlice<UInt8>) {
        // A `%` in it may be an escape, or may get one.
        for decodes in [true, false] {
            let units = Self.units(of: secret, decodes: decodes)
            guard units.count >= Self.secretBytesMin else { continue }
            let length = min(units.count, Self.pieceBytes)
            for end in length...units.count {
                pieces[length, default: []].insert(Self.piece(units[(end - length)..<end]))
            }
        }
    }

    func places(in text: [UInt8]) -> [Range<Int>] {
        let units = Self.units(of: text[...], decodes: true)
        var found: [Range<Int>] = []
        for (length, known) in pieces where length <= units.count {
            for end in length...units.count where known.contains(Self.piece(units[(end - length)..<end])) {
                found.append(units[end - length].place.lowerBound..<units[end - 1].place.upperBound)
            }
        }
        return found
    }

    private typealias Unit = (byte: UInt8, place: Range<Int>)

    private static func piece(_ units: ArraySlice<Unit>) -> UInt64 {
        var number: UInt64 = 0
        for unit in units { number = number << 8 | UInt64(unit.byte) }
        return number
    }

    /// The bytes that wrapping and quoting do not change.
    private static func units(of text: ArraySlice<UInt8>, decodes: Bool) -> [Unit] {
        var units: [Unit] = []
        var start = text.startIndex
        while start < text.endIndex {
            var (byte, end) = (text[start], start + 1)
            if decodes, byte.isAmong("%"), end + 2 <= text.endIndex,
                let escaped = UInt8(String(decoding: text[end..<(end + 2)], as: UTF8.self), radix: 16)
            {
                (byte, end) = (escaped, end + 2)
            }
            if !byte.isSpace, !byte.isAmong("\\|") { units.append((byte: byte, place: start..<end)) }
            start = end
        }
        return units
    }
}

extension UInt8 {
    fileprivate var isSpace: Bool { self <= 32 }
    /// In a text that is in lower case.
    fileprivate var isLetter: Bool { self >= 97 && self <= 122 }
    fileprivate var isAlphanumeric: Bool { isLetter || (self >= 48 && self <= 57) }
    fileprivate func isAmong(_ characters: String) -> Bool { characters.utf8.contains(self) }
}

extension ArraySlice<UInt8> {
    fileprivate func ends(with end: String) -> Bool { suffix(end.utf8.count).elementsEqual(end.utf8) }
    fileprivate func firstIndex(among characters: String) -> Int? { firstIndex { $0.isAmong(characters) } }

    /// What follows the first such mark, or all if it has none.
    fileprivate func after(_ mark: String) -> ArraySlice<UInt8> {
        guard let index = firstIndex(among: mark) else { return self }
        return self[(index + 1)...]
    }
}
