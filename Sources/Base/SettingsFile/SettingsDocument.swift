internal import Posix
internal import TOMLKit
package import TaskModel

extension Limits {
    /// Thousands of rules or pools.
    package static let settingsFileBytesMax = 1 << 20
}

/// A mistake in a file of settings, as `FILE:LINE: what to do`.
package struct SettingsError: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String
}

/// A TOML file, which can say in which line a value stands.
struct SettingsDocument: Sendable {
    enum Step: Sendable {
        case key(String)
        case index(Int)
    }

    indirect enum Value: Sendable {
        case text(String)
        case number(Double)
        case flag(Bool)
        case list([Value])
        case table([String: Value])
        case date
    }

    let name: String
    let root: Value
    private let lines: [String]

    init(path: String) throws(SettingsError) {
        let bytes: [UInt8]
        do throws(PosixError) {
            bytes = try readFile(
                CurrentUser.expandingHome(in: path), bytesMax: Limits.settingsFileBytesMax + 1)
        } catch {
            throw SettingsError(description: "\(path) cannot be read: \(error)")
        }
        guard bytes.count <= Limits.settingsFileBytesMax else {
            throw SettingsError(
                description: "\(path) is larger than \(Limits.settingsFileBytesMax >> 20) MiB")
        }
        try self.init(bytes, name: path)
    }

    init(_ bytes: [UInt8], name: String) throws(SettingsError) {
        let content = ByteOrderMark.utf8Text(of: bytes)
        var lines: [String] = []
        for line in content.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false) {
            // The parser would take a zero for the end of the file.
            guard !line.contains(0),
                let text = String(validating: line.dropLast(line.last == 0x0D ? 1 : 0), as: UTF8.self)
            else {
                throw SettingsError(description: "\(name):\(lines.count + 1): save the file as UTF-8")
            }
            lines.append(text)
        }
        (self.name, self.lines) = (name, lines)
        do {
            root = try Self.parse(lines[...])
        } catch {
            let known = error as? TOMLParseError
            let (line, problem) = (known?.source.begin.line ?? 1, known?.description ?? "\(error)")
            throw SettingsError(description: "\(name):\(line): this is not TOML. \(problem)")
        }
    }

    /// TOMLKit does not tell where a value stands. It begins in the first line from which on every
    /// beginning of the file that can be parsed contains it.
    func line(of path: [Step]) -> Int {
        var (low, high) = (1, lines.count)
        while low < high {
            let middle = (low + high) / 2
            let beginning = (middle...lines.count).lazy.compactMap { try? Self.parse(lines[..<$0]) }.first
            if beginning?.contains(path[...]) == true { high = middle } else { low = middle + 1 }
        }
        return low
    }

    private static func parse(_ lines: ArraySlice<String>) throws -> Value {
        Value(try TOMLTable(string: lines.joined(separator: "\n") + "\n"))
    }
}

extension SettingsDocument.Value {
    fileprivate init(_ table: TOMLTable) {
        let pairs = table.keys.compactMap { key in table[key].map { (key, Self(value: $0)) } }
        self = .table(Dictionary(pairs) { $1 })
    }

    private init(value: any TOMLValueConvertible) {
        switch value.type {
        case .table: self = value.table.map { Self($0) } ?? .table([:])
        case .array: self = .list(value.array?.map { Self(value: $0) } ?? [])
        case .string: self = .text(value.string ?? "")
        case .int: self = .number(Double(value.int ?? 0))
        case .double: self = .number(value.double ?? 0)
        case .bool: self = .flag(value.bool == true)
        case .date, .time, .dateTime: self = .date
        }
    }

    fileprivate func contains(_ path: ArraySlice<SettingsDocument.Step>) -> Bool {
        switch (path.first, self) {
        case (nil, _): true
        case (.key(let key), .table(let table)): table[key]?.contains(path.dropFirst()) == true
        case (.index(let index), .list(let list)):
            index < list.count && list[index].contains(path.dropFirst())
        default: false
        }
    }
}
