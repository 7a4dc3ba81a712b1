// Each scheduler admits the keys of its own folder, so a standby with an old copy of `authorized` would let a
// revoked key in again. The state therefore has the keys that have left a leader's list, and later leaders
// refuse them.

import Logging
import SessionTransport

final class KeyHistory: Part {
    let tables: Tables
    private let acceptor: Acceptor
    /// The acceptor's count of changes at the last recording.
    private var recordedChanges: Int?
    /// The commit that has the last recording, until it is confirmed.
    private var awaitedCommit: UInt64?

    init(_ basics: Basics) {
        tables = basics.tables
        acceptor = basics.acceptor
        acceptor.noteKeys(areStored: false)
    }

    /// Call it before the scheduler begins to lead.
    func refuseRevokedKeys() {
        let revoked = Set(state.keys.filter { !$0.value }.keys)
        let names = acceptor.refuse(revoked: revoked, now: now)
        guard !names.isEmpty else { return }
        logger.warning(
            """
            `authorized` lists revoked keys, which stay refused; remove their lines, and to admit such a key \
            again, add its line while this scheduler leads
            """,
            metadata: ["keys": "\(names.joined(separator: ", "))"])
    }

    /// Stores how the admitted keys differ from the stored ones.
    func recordChanges() {
        if recordedChanges != acceptor.keyListChanges {
            recordedChanges = acceptor.keyListChanges
            // A scheduler without keys has no port, which says nothing about the keys of other schedulers.
            guard let admitted = acceptor.admittedKeys else { return }
            if state.isDurable { write(admitted) }
            awaitedCommit = state.isDurable ? state.commits : 0
        }
        guard let commit = awaitedCommit, commit <= state.confirmedCommits else { return }
        awaitedCommit = nil
        acceptor.noteKeys(areStored: true)
    }

    private func write(_ admitted: [String: String]) {
        for key in Set(state.keys.keys).union(admitted.keys).sorted() {
            let isAdmitted = admitted[key] != nil
            guard state.keys.updateValue(isAdmitted, forKey: key) != isAdmitted else { continue }
            state.writer.write(.keyAdmitted, isAdmitted ? 1 : 0, of: key)
        }
        state.commit()
    }
}
