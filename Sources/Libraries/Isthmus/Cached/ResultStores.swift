// Where the results of one Swift function are. docs/internals/state-formats.md has the format.

import CacheCore
package import FoundationEssentials
import Posix
import TaskModel
package import Wire

package struct StoredResult {
    private static let version = NeutralValue.int(1)
    /// In place of the value, this version has a list of the value and the states of its files.
    private static let versionWithFiles = NeutralValue.int(2)

    package let value: NeutralValue
    private let files: [FileState]
    private let nanoseconds: Int64

    init(_ value: NeutralValue, files: [FileState]) {
        self.value = value
        self.files = files
        nanoseconds = WallClock.sinceUnixEpoch.nanoseconds
    }

    /// Nil if it is damaged, or of another key or version.
    package init?(_ data: Data, key: String) {
        guard let whole = try? NeutralBuffer(data).withBytes({ try NeutralValue(decoding: $0) }),
            case .array(let parts) = whole, parts.count == 5, parts[1].string == key,
            case .int(let time) = parts[2], case .bytes(let bytes) = parts[4],
            parts[3] == Self.sum(bytes, time),
            let value = try? NeutralValue(result: bytes)
        else { return nil }
        nanoseconds = time
        if parts[0] == Self.version {
            self.value = value
            files = []
            return
        }
        // States of an unknown form cannot be checked, so they are a miss like any other damage.
        guard parts[0] == Self.versionWithFiles, case .array(let both) = value, both.count == 2,
            let states = try? both[1].decoded(as: [FileState].self)
        else { return nil }
        self.value = both[0]
        files = states
    }

    /// A file or folder that the call has read or written, and that is not as the call has left it.
    var changedPath: String? { files.first { !$0.isCurrent }?.path }

    /// Whether only a call with a time to live may reuse it.
    var needsLifetime: Bool { files.contains { $0.kind == .unseen } }

    /// In seconds. A time in the future shows a wrong clock, and counts like one in the past.
    var age: Double { abs(Double(WallClock.sinceUnixEpoch.nanoseconds) - Double(nanoseconds)) / 1e9 }

    func encoded(key: String) throws -> Data {
        let version = files.isEmpty ? Self.version : Self.versionWithFiles
        let content = try files.isEmpty ? value : NeutralValue.array([value, NeutralValue(encoding: files)])
        let bytes = NeutralBuffer.array(try content.encoded())
        let parts = [
            version, .string(key), .int(nanoseconds), Self.sum(bytes, nanoseconds), .bytes(bytes),
        ]
        return Data(try NeutralValue.array(parts).encoded())
    }

    private static func sum(_ bytes: NeutralBuffer, _ time: Int64) -> NeutralValue {
        .int(Int64(bitPattern: bytes.withBytes { checksum($0, seed: UInt64(bitPattern: time)) }))
    }
}

/// The right to store one result, which `clear` revokes. Otherwise a call that began before it would undo it.
protocol ResultLease: Sendable {
    /// - Returns: false if the lease has been revoked, and nothing was stored.
    func fill(_ data: Data) async throws -> Bool
    func release()
}

protocol ResultStore: Sendable {
    func get(_ key: String) async throws -> Data?
    /// Call it before the computation begins.
    func lease(_ key: String) async throws -> any ResultLease
    /// Also revokes the leases.
    /// - Returns: the number of results that it has removed.
    func clear() async throws -> Int
}

struct ClusterResults: ResultStore {
    private struct Lease: ResultLease {
        let cache: ClusterCache<Data>
        let key: String
        let version: Int64
        let refreshes: Bool

        func fill(_ data: Data) async throws -> Bool {
            if try await cache.fill(key, data, version: version) { return true }
            // What another call has stored meanwhile may be older than the refresh.
            if refreshes { try await cache.delete(key) }
            return false
        }

        func release() {}
    }

    static let name = CachedTasks.cacheName
    /// A decoded handle uses the client of the running task.
    private static let cache = Result { try NeutralValue.string(name).decoded(as: ClusterCache<Data>.self) }

    let group: String
    let refreshes: Bool

    func get(_ key: String) async throws -> Data? { try await Self.cache.get().get("\(group)/\(key)") }

    func lease(_ key: String) async throws -> any ResultLease {
        let cache = try Self.cache.get()
        let version = try await cache.read("\(group)/\(key)", leasing: true).version
        return Lease(cache: cache, key: "\(group)/\(key)", version: version, refreshes: refreshes)
    }

    func clear() async throws -> Int { try await Self.cache.get().deleteAll(prefix: "\(group)/") }
}

struct DirectoryResults: ResultStore {
    struct CacheDirectoryError: Error, CustomStringConvertible {
        let description: String
    }

    /// The empty file that becomes the result. Once it is removed, it cannot be renamed any more.
    private struct Draft: ResultLease {
        let path: String
        let result: String
        /// Whether a refresh has begun since the call did. Clusters that share a directory share no lock.
        let isSuperseded: @Sendable () -> Bool

        func fill(_ data: Data) throws -> Bool {
            guard !isSuperseded(), try completeDraft(path, with: Array(data), as: result) else {
                return false
            }
            // A whole refresh may have run between the check and the rename.
            guard isSuperseded() else { return true }
            removeFile(result)
            return false
        }

        func release() { removeFile(path) }
    }

    private let path: String
    private let group: String
    private let fileMode: Int
    private let refreshes: Bool

    init(_ path: String, group: String, refreshes: Bool) throws {
        self.refreshes = refreshes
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

    func lease(_ key: String) throws -> any ResultLease {
        let draft = try makeDraft()
        // This file names the latest refresh of the key. It stays, because an earlier call may end later.
        let latest = "\(path)/\(group).\(key).draft"
        // It is missing until the first refresh. A read that fails later differs, so nothing is stored.
        let readLatest: @Sendable () -> Data? = { try? Data(contentsOf: URL(filePath: latest)) }
        if refreshes { _ = try completeDraft(try makeDraft(), with: Array(draft.utf8), as: latest) }
        let seen = refreshes ? Data(draft.utf8) : readLatest()
        return Draft(path: draft, result: file(key)) { readLatest() != seen }
    }

    private func makeDraft() throws -> String {
        // With the highest bit set, the number has the 16 digits by which Python knows a draft.
        let draft = "\(path)/\(group).\(String(randomUInt64() | 1 << 63, radix: 16)).draft"
        try writeNewFile(draft, [])
        try FileManager.default.setAttributes([.posixPermissions: fileMode], ofItemAtPath: draft)
        return draft
    }

    func clear() throws -> Int {
        // The drafts go first, because each may become a result until it is removed.
        for draft in try files(endingIn: ".draft") { removeFile(draft) }
        let results = try files(endingIn: ".result")
        for result in results { try FileManager.default.removeItem(atPath: result) }
        return results.count
    }

    private func files(endingIn suffix: String) throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: path)
            .filter { $0.hasPrefix("\(group).") && $0.hasSuffix(suffix) }.map { "\(path)/\($0)" }
    }
}
