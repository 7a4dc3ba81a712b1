import Posix
package import TaskModel
internal import ZeroMQ

/// One line of the allow-list.
struct AuthorizedKey: Hashable, Sendable {
    let role: Role
    let publicKey: String
    let name: String

    /// What the state calls the key.
    var id: String { "\(role.rawValue) \(publicKey)" }
}

/// The file `authorized`, which says who may connect.
struct AllowList: Sendable {
    static let fileName = "authorized"

    let path: String
    let bytes: [UInt8]
    /// By their public keys. The last line of a key counts.
    var keys: [String: AuthorizedKey] = [:]
    /// The key of each line that has one, by the number of the line.
    private(set) var lines: [Int: AuthorizedKey] = [:]

    init(readingFolder folder: String, ofAnyOwner: Bool = false) throws(TransportError) {
        let path = "\(folder)/\(Self.fileName)"
        try self.init(try privateBytes(path, ofAnyOwner: ofAnyOwner), at: path)
    }

    init(_ bytes: [UInt8], at path: String) throws(TransportError) {
        (self.path, self.bytes) = (path, bytes)
        for line in TypedLine.all(in: bytes) where !line.text.hasPrefix("#") {
            let words = line.words(atMost: 3)
            guard words.count == 3, let role = Role(name: words[0]), role != .scheduler,
                words[1].utf8.count == 40
            else {
                throw TransportError("\(path), line \(line.number): this is not ROLE PUBLIC-KEY NAME")
            }
            let key = AuthorizedKey(role: role, publicKey: words[1], name: words[2])
            (keys[key.publicKey], lines[line.number]) = (key, key)
        }
    }

    /// In UTF-16, a zero may follow.
    var endsWithLineEnd: Bool {
        [UInt8(ascii: "\n"), UInt8(ascii: "\r")].contains(bytes.last { $0 != 0 } ?? 0)
    }
}

/// Adds keys to the folder of a scheduler, and revokes them. A scheduler that runs sees the old list or the
/// new one, and two editors take turns. The editor may be root, while the scheduler reads the files as their
/// owner or through their group.
package final class KeyFolder {
    private let folder: Folder
    private let list: AllowList

    /// Waits for other editors. It serves for one change.
    package init(editing path: String) throws(TransportError) {
        guard fileExists("\(path)/\(AllowList.fileName)") else {
            throw TransportError(
                "\(path) has no file `authorized`: give the folder that the scheduler has as --keys")
        }
        do {
            folder = try Folder(path: path, ofAnyOwner: true)
            var poller = try Poller()
            let end = MonotonicClock.now + Limits.keyFolderLockTime
            while try !folder.tryLock() {
                let now = MonotonicClock.now
                guard now < end else { throw TransportError("another process has locked it; try again") }
                _ = try poller.wait(until: now + Limits.keyFolderLockDelay, now: now)
            }
        } catch {
            throw TransportError("cannot change the keys in \(path): \(error)")
        }
        list = try AllowList(readingFolder: path, ofAnyOwner: true)
    }

    /// Writes the file NAME.key, and lists its key.
    package func add(_ name: String, as role: Role) throws(TransportError) -> KeyChange {
        defer { folder.unlock() }
        guard !list.lines.values.contains(where: { $0.name == name }) else {
            throw TransportError("\(list.path) has a key named \(name): choose another name, or revoke it")
        }
        let (path, ofScheduler) = ("\(folder.path)/\(name).key", "\(folder.path)/scheduler.key")
        let scheduler = try KeyFile(reading: ofScheduler, ofAnyOwner: true).pair().publicKey
        let gossip = role == .worker ? try GossipKey(reading: ofScheduler, ofAnyOwner: true) : nil
        let publicKey: String
        do {
            publicKey = try writePeerKey(at: path, role: role, scheduler: scheduler, gossip: gossip)
        } catch let error as PosixError where error.isExists {
            throw TransportError("\(error): keys are never overwritten; choose another name or delete it")
        } catch {
            throw TransportError("cannot write a key: \(error)")
        }
        do {
            try replaceList(
                with: TypedLine.all(in: list.bytes).map(\.text) + ["\(role) \(publicKey) \(name)"])
        } catch {
            removeFile(path)
            throw error
        }
        return KeyChange(folder: folder.path, publicKeys: [publicKey], roles: [role], admits: true)
    }

    /// Removes all lines of the keys with this name.
    package func revoke(_ name: String) throws(TransportError) -> KeyChange {
        defer { folder.unlock() }
        let revoked = list.lines.values.filter { $0.name == name }
        let publicKeys = Set(revoked.map(\.publicKey))
        guard !revoked.isEmpty else {
            let names = Set(list.lines.values.map(\.name)).sorted().joined(separator: ", ")
            throw TransportError("\(list.path) has no key named \(name). It has: \(names)")
        }
        guard publicKeys.count < list.keys.count else {
            throw TransportError(
                "\(name) is the last key, and a scheduler takes no empty list: add one first")
        }
        let kept = TypedLine.all(in: list.bytes).filter { line in
            list.lines[line.number].map { !publicKeys.contains($0.publicKey) } ?? true
        }
        try replaceList(with: kept.map(\.text))
        let roles = Set(revoked.map(\.role))
        return KeyChange(folder: folder.path, publicKeys: publicKeys, roles: roles, admits: false)
    }

    private func replaceList(with lines: [String]) throws(TransportError) {
        let bytes = Array(lines.map { $0 + "\n" }.joined().utf8)
        guard bytes.count <= Limits.keyFileBytesMax else {
            throw TransportError("\(list.path) would exceed \(Limits.keyFileBytesMax) bytes: revoke old keys")
        }
        do {
            // A symbolic link stays, because other schedulers may read the file behind it.
            let parts = try trustedTarget(of: list.path).split(separator: "/").map(String.init)
            let home = try Folder(path: "/" + parts.dropLast().joined(separator: "/"), ofAnyOwner: true)
            let name = parts[parts.count - 1]
            let draft = name + ".draft"
            let file = try home.open(draft, creates: true)
            do {
                try file.copyAccess(from: list.path)
                try file.write(bytes, at: 0)
                try file.sync()
                try home.rename(draft, to: name)
            } catch {
                removeFile("\(home.path)/\(draft)")
                throw error
            }
            try home.sync()
        } catch {
            throw TransportError("cannot \(error)")
        }
    }
}

extension Limits {
    /// A change takes milliseconds, so this is enough for hundreds of editors at once.
    fileprivate static let keyFolderLockTime = Interval.seconds(30)
    fileprivate static let keyFolderLockDelay = Interval.milliseconds(10)
}
