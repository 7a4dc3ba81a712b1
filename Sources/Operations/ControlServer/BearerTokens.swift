package import Posix
internal import TaskModel

/// The tokens that the control API accepts over TCP, read from a file of mode 0600. The file has one line,
/// or two while a token is being replaced. It is read for every call, so changes need no restart.
package struct BearerTokens: Sendable {
    package enum Problem: Error, Hashable, Sendable {
        case file(PosixError)
        case empty(path: String)
        case tooMany(path: String, count: Int)
        case tooShort(path: String, line: Int)
    }

    private let path: String

    /// Throws if the file is missing or invalid.
    package init(path: String) throws(Problem) {
        self.path = path
        _ = try Self.lines(path)
    }

    /// The newest token, which is the first line. Clients use this one.
    package static func first(in path: String) throws(Problem) -> String {
        String(decoding: try lines(path)[0], as: UTF8.self)
    }

    /// Whether the presented token is valid. It is always compared with every token in full, so that the
    /// response time reveals nothing about them.
    package func admit(_ presented: [UInt8]) throws(Problem) -> Bool {
        var admitted = false
        for token in try Self.lines(path) where Self.areEqual(token, presented) { admitted = true }
        return admitted
    }

    /// Compares in constant time. Only a difference in length is visible.
    package static func areEqual(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        guard left.count == right.count else { return false }
        var difference: UInt8 = 0
        for index in left.indices { difference |= left[index] ^ right[index] }
        return difference == 0
    }

    private static func lines(_ path: String) throws(Problem) -> [[UInt8]] {
        let bytes: [UInt8]
        do throws(PosixError) {
            bytes = try readPrivateFile(path, bytesMax: Limits.tokenFileBytesMax)
        } catch {
            throw .file(error)
        }
        let lines = TypedLine.all(in: bytes).flatMap { line in
            line.words().map { (token: Array($0.utf8), number: line.number) }
        }
        if lines.isEmpty { throw .empty(path: path) }
        if lines.count > 2 { throw .tooMany(path: path, count: lines.count) }
        for line in lines where line.token.count < Limits.tokenBytesMin {
            throw .tooShort(path: path, line: line.number)
        }
        return lines.map(\.token)
    }
}

extension BearerTokens.Problem: CustomStringConvertible {
    package var description: String {
        switch self {
        case .file(let problem): "cannot use the token file: \(problem)"
        case .empty(let path):
            "token file \(path) is empty; make one: openssl rand -hex 32 > \(path); chmod 600 \(path)"
        case .tooMany(let path, let count):
            "token file \(path) holds \(count) tokens; at most two, one to a line, are valid at once"
        case .tooShort(let path, let line):
            "token file \(path), line \(line): the token is shorter than \(Limits.tokenBytesMin) characters; "
                + "make one: openssl rand -hex 32"
        }
    }
}
