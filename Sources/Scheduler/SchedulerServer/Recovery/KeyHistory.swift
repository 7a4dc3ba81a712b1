// Each scheduler admits the keys of its own folder. A standby with an old copy of `authorized` would let a
// revoked key in again, and nobody would know. So the state remembers which keys its leaders have admitted.

import Logging
import SessionTransport

final class KeyHistory: Part {
    let tables: Tables
    private let acceptor: Acceptor
    /// The acceptor's count of changes at the last recording.
    private var recordedChanges: Int?

    init(_ basics: Basics) {
        tables = basics.tables
        acceptor = basics.acceptor
    }

    /// Call it when the scheduler begins to lead, before its own keys are recorded.
    func warnOfRevokedKeys() {
        let names = (acceptor.admittedKeys ?? [:]).filter { state.keys[$0.key] == false }.values.sorted()
        guard !names.isEmpty else { return }
        logger.error(
            """
            this scheduler admits keys that an earlier leader no longer admitted; if they were revoked, copy \
            the current `authorized` into its folder, or repeat `isthmus keys --revoke` there
            """,
            metadata: ["keys": "\(names.joined(separator: ", "))"])
    }

    /// Writes how the admitted keys differ from the stored ones. Returns false if nothing was compared.
    func recordChanges() -> Bool {
        guard recordedChanges != acceptor.keyListChanges else { return false }
        recordedChanges = acceptor.keyListChanges
        // A scheduler without keys has no port, which says nothing about the keys of other schedulers.
        guard let admitted = acceptor.admittedKeys else { return false }
        for key in Set(state.keys.keys).union(admitted.keys).sorted() {
            let isAdmitted = admitted[key] != nil
            guard state.keys.updateValue(isAdmitted, forKey: key) != isAdmitted else { continue }
            state.writer.write(.keyAdmitted, isAdmitted ? 1 : 0, of: key)
        }
        return true
    }
}
