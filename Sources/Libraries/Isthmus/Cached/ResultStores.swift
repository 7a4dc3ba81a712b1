// Where the results of one Swift function are. docs/internals/state-formats.md has the format.

package import FoundationEssentials
import Posix
import TaskModel
package import Wire

package struct StoredResult {
    private static let version = NeutralValue.int(1)

    package let value: NeutralValue
    private let nanoseconds: Int64

    init(_ value: NeutralValue) { (self.value, nanoseconds) = (value, WallClock.sinceUnixEpoch.nanoseconds) }

    /// Nil if it is damaged, or of another key or version.
    package init?(_ data: Data, key: String) {
        guard let whole = try? NeutralBuffer(data).withBytes({ try NeutralValue(decoding: $0) }),
            case .array(let parts) = whole, parts.count == 5, parts[0] == Self.version,
            parts[1].string == key,
            case .int(let time) = parts[2], case .bytes(let bytes) = parts[4],
            parts[3] == Self.sum(bytes, time),
            let value = try? NeutralValue(result: bytes)
        else { return nil }
        (self.value, nanoseconds) = (value, time)
    }

    /// In seconds. A time in the future shows a wrong clock, and counts like one in the past.
    var age: Double { abs(Double(WallClock.sinceUnixEpoch.nanoseconds) - Double(nanoseconds)) / 1e9 }

    func encoded(key: String) throws -> Data {
        let bytes = NeutralBuffer.array(try value.encoded())
        let parts = [
            Self.version, .string(key), .int(nanoseconds), Self.sum(bytes, nanoseconds), .bytes(bytes),
        ]
        return Data(try NeutralValue.array(parts).encoded())
    }

    private static func sum(_ bytes: NeutralBuffer, _ time: Int64) -> NeutralValue {
        .int(Int64(bitPattern: bytes.withBytes { checksum($0, seed: UInt64(bitPattern: time)) }))
    }
}

protocol ResultStore: Sendable {
    func get(_ key: String) async throws -> Data?
    func put(_ key: String, _ data: Data) async throws
    /// - Returns: the number of results that it has removed.
    func clear() async throws -> Int
}

struct ClusterResults: ResultStore {
    static let name = "isthmus.tasks"
    /// A decoded handle uses the client of the running task.
    private static let cache = Result { try NeutralValue.string(name).decoded(as: ClusterCache<Data>.self) }

    let group: String

    func get(_ key: String) async throws -> Data? { try await Self.cache.get().get("\(group)/\(key)") }
    func put(_ key: String, _ data: Data) async throws {
        try await Self.cache.get().put("\(group)/\(key)", data)
    }

    func clear() async throws -> Int {
        let cache = try Self.cache.get()
        return try await cache.delete(cache.keys(prefix: "\(group)/"))
    }
}

struct DirectoryResults: ResultStore {
    struct CacheDirectoryError: Error, CustomStringConvertible {
        let description: String
    }

    private let path: String
    private let group: String
    private let fileMode: Int

    init(_ path: String, group: String) throws {
        let files = FileManager.default
        if !files.fileExists(atPath: path) { try makePrivateDirectory(path) }
        // The dot follows a link, and fails for a file.
        let mode = (try? files.attributesOfItem(atPath: path + "/."))?[.posixPermissions] as? UInt
        guard let mode, mode & 0o002 == 0 else {
            throw CacheDirectoryError(
                description: "the cache directory \(path) is no directory, or can be written by other users. "
                    + "Choose a directory of your own, or use `chmod o-w`")
        }
        (self.path, self.group, fileMode) = (path, group, mode & 0o2020 == 0o2020 ? 0o660 : 0o600)
    }

    private func file(_ key: String) -> String { "\(path)/\(group).\(key).result" }

    func get(_ key: String) throws -> Data? { try Data(contentsOf: URL(filePath: file(key))) }

    /// A reader that finds a part of the file has a miss, and then waits for its turn.
    func put(_ key: String, _ data: Data) throws {
        try? FileManager.default.removeItem(atPath: file(key))
        try writeNewFile(file(key), Array(data))
        try FileManager.default.setAttributes([.posixPermissions: fileMode], ofItemAtPath: file(key))
    }

    func clear() throws -> Int {
        let names = try FileManager.default.contentsOfDirectory(atPath: path)
            .filter { $0.hasPrefix("\(group).") && $0.hasSuffix(".result") }
        for name in names { try FileManager.default.removeItem(atPath: "\(path)/\(name)") }
        return names.count
    }
}
