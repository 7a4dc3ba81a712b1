import Posix
package import TaskModel
internal import ZeroMQ

/// A CURVE key pair. Each key has 40 characters of Z85.
struct KeyPair: Sendable {
    let publicKey: String
    let secretKey: String
}

/// The keys that a peer needs to connect over tcp: its own pair and the scheduler's public key.
package struct PeerKeys: Sendable {
    package let role: Role
    let pair: KeyPair
    let scheduler: String

    /// Reads `client.key`, `worker.key` or `operator.key`. Throws if other users can read the file.
    package init(reading path: String) throws(TransportError) {
        let lines = try KeyFile(reading: path)
        pair = try lines.pair()
        role = try lines.role()
        scheduler = try lines.key("scheduler")
    }
}

/// The keys that the scheduler needs to listen on tcp: its own pair and the allow-list.
package struct SchedulerKeys: Sendable {
    let pair: KeyPair
    let folder: String
    var list: AllowList

    var curve: CurveKeys {
        CurveKeys(publicKey: pair.publicKey, secretKey: pair.secretKey, allowed: Set(list.keys.keys))
    }

    /// Reads `scheduler.key` and `authorized` from a folder. Throws if other users can read the files.
    package init(readingFolder folder: String) throws(TransportError) {
        pair = try KeyFile(reading: folder + "/scheduler.key").pair()
        list = try AllowList(readingFolder: folder)
        self.folder = folder
    }
}

/// Implements `isthmus keys`: writes scheduler.key, client.key, worker.key, operator.key and authorized with
/// mode 0600. Creates the folder with mode 0700 if it does not exist. Existing files are never overwritten.
package func writeNewKeys(folder: String) throws(TransportError) {
    do {
        try makePrivateDirectory(folder)
        let scheduler = try makeCurveKeyPair()
        let gossip = GossipKey()
        var authorized = "# ROLE PUBLIC-KEY NAME: who may connect. Delete a line to lock its owner out.\n"
        for role in [Role.client, .worker, .operator] {
            let publicKey = try writePeerKey(
                at: "\(folder)/\(role).key", role: role, scheduler: scheduler.publicKey,
                gossip: role == .worker ? gossip : nil)
            authorized += "\(role) \(publicKey) \(role)\n"
        }
        let text = "role scheduler\npublic \(scheduler.publicKey)\nsecret \(scheduler.secretKey)\n"
        try writeNewFile("\(folder)/authorized", Array(authorized.utf8))
        try writeNewFile("\(folder)/scheduler.key", Array((text + gossip.line).utf8))
    } catch let error as PosixError where error.isExists {
        throw TransportError("\(error): keys are never overwritten; choose another folder or delete it")
    } catch {
        throw TransportError("cannot write keys: \(error)")
    }
}

/// Writes the file of a new key pair, and returns its public key.
func writePeerKey(at path: String, role: Role, scheduler: String, gossip: GossipKey?) throws -> String {
    let pair = try makeCurveKeyPair()
    let text = "role \(role)\npublic \(pair.publicKey)\nsecret \(pair.secretKey)\nscheduler \(scheduler)\n"
    try writeNewFile(path, Array((text + (gossip?.line ?? "")).utf8))
    return pair.publicKey
}

extension Role {
    /// Keys exist only for the roles that `isthmus keys` writes. A driver is started by a worker and uses
    /// the worker's key.
    func mayActAs(_ role: Role) -> Bool { self == role || (self == .worker && role == .driver) }

    init?(name: some StringProtocol) {
        guard let role = Role.allCases.first(where: { "\($0)" == name }) else { return nil }
        self = role
    }
}

/// A key file, which consists of lines `name value`.
struct KeyFile {
    let path: String
    private var values: [String: (text: String, place: String)] = [:]

    init(reading path: String, ofAnyOwner: Bool = false) throws(TransportError) {
        self.path = path
        for line in try privateLines(path, ofAnyOwner: ofAnyOwner) {
            let words = line.words(atMost: 2)
            values[words[0]] = (words.count == 2 ? words[1] : "", "\(path), line \(line.number)")
        }
    }

    private func value(_ name: String) throws(TransportError) -> (text: String, place: String) {
        guard let value = values[name] else { throw TransportError("\(path) has no line \"\(name)\"") }
        return value
    }

    func key(_ name: String) throws(TransportError) -> String {
        let (key, place) = try value(name)
        guard key.utf8.count == 40 else {
            throw TransportError("\(place): \"\(name)\" is not a key of 40 characters")
        }
        return key
    }

    func role() throws(TransportError) -> Role {
        let (name, place) = try value("role")
        guard let role = Role(name: name) else { throw TransportError("\(place): \"\(name)\" is not a role") }
        return role
    }

    func pair() throws(TransportError) -> KeyPair {
        let pair = KeyPair(publicKey: try key("public"), secretKey: try key("secret"))
        guard curvePublicKey(ofSecret: pair.secretKey) == pair.publicKey else {
            throw TransportError("\(path): the public key does not belong to the secret one")
        }
        return pair
    }
}

/// The lines of a file that only this user can access, without empty lines and comments.
func privateLines(_ path: String, ofAnyOwner: Bool = false) throws(TransportError) -> [TypedLine] {
    TypedLine.all(in: try privateBytes(path, ofAnyOwner: ofAnyOwner)).filter { !$0.text.hasPrefix("#") }
}

func privateBytes(_ path: String, ofAnyOwner: Bool = false) throws(TransportError) -> [UInt8] {
    do {
        return try readPrivateFile(path, bytesMax: Limits.keyFileBytesMax, ofAnyOwner: ofAnyOwner)
    } catch {
        throw TransportError("\(error)")
    }
}
