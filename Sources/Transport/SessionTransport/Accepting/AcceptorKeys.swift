internal import SessionCore
import TaskModel
internal import Wire

// Follows the allow-list while peers are connected.
extension Acceptor {
    /// The name of each key that may connect, by its role and its public key; nil without a list.
    package var admittedKeys: [String: String]? {
        configuration.keys.map { keys in
            let pairs = keys.list.keys.values.map { ("\($0.role.rawValue) \($0.publicKey)", $0.name) }
            return Dictionary(uniqueKeysWithValues: pairs)
        }
    }

    /// The sessions of revoked keys end as if their peers were lost. All others go on.
    func admit(only list: AllowList, _ now: Instant) {
        guard var keys = configuration.keys else { return }
        let revoked = Set(keys.list.keys.filter { list.keys[$0.key] != $0.value }.keys)
        keys.list = list
        configuration.keys = keys
        keyListChanges += 1
        for entry in table.places.compactMap(table.at) {
            guard let publicKey = entry.publicKey, revoked.contains(publicKey) else { continue }
            sendRefusal(
                .unauthorised, field: "key",
                message: "this key was revoked; ask the operator of the cluster for a new one",
                session: entry.link.session.id, to: entry.route)
            absorb(.turnedAway, entry, now)
        }
        for listener in listeners { listener.use(keys.curve, revoking: revoked, now: now) }
    }
}
