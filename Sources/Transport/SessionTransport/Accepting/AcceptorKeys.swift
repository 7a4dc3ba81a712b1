internal import SessionCore
package import TaskModel
internal import Wire

// Follows the allow-list while peers are connected.
extension Acceptor {
    /// The name of each key that may connect, by its `AuthorizedKey.id`; nil without a list.
    package var admittedKeys: [String: String]? {
        configuration.keys.map { keys in
            Dictionary(uniqueKeysWithValues: keys.list.keys.values.map { ($0.id, $0.name) })
        }
    }

    /// Refuses the keys with these ids although the file lists them, and returns the names of those it lists.
    package func refuse(revoked ids: Set<String>, now: Instant) -> [String] {
        guard let list = listedKeys else { return [] }
        revokedKeys = ids
        follow(list, now)
        return list.keys.values.filter { ids.contains($0.id) }.map(\.name).sorted()
    }

    /// Takes a new content of the file. A line that it has gained admits its key, even a revoked one.
    func follow(_ listed: AllowList, _ now: Instant) {
        let gained = listed.keys.values.filter { listedKeys?.keys[$0.publicKey]?.role != $0.role }
        revokedKeys.subtract(gained.map(\.id))
        listedKeys = listed
        var list = listed
        list.keys = listed.keys.filter { !revokedKeys.contains($0.value.id) }
        admit(only: list, now)
    }

    /// Lets `isthmus keys` know whether this scheduler leads, and its state has the keys that it admits.
    package func noteKeys(areStored: Bool) { configuration.keyWatch?.note(isStored: areStored) }

    /// The sessions of revoked keys end as if their peers were lost. All others go on.
    private func admit(only list: AllowList, _ now: Instant) {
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
