// Notices changes of the file `authorized` while the scheduler runs. Editors and `cp` write it in place, and
// the end of a session cannot be undone. So a new content counts only if it has stayed the same for a while,
// and is a whole list. Until then, the old list stays in force.

import Posix
import Synchronization
package import TaskModel

extension Limits {
    /// The pause between two readings of the allow-list. A new key waits for two of them.
    package static let allowListInterval = Interval.milliseconds(500)
    /// A list that revokes a key has to stay the same for so many further readings, which take 2 s: far
    /// longer than a program pauses while it writes a small file.
    static let allowListReadingsToRevoke = 4
    /// A list that cannot be used is reported again after so many readings, which take a minute.
    static let allowListReadingsPerReport = 120
}

/// One thread calls `look`, which reads the file. The thread of the acceptor never waits for the disk.
package final class AllowListWatch: Sendable {
    package enum News: Equatable, Sendable {
        /// The names of the keys. Wake the acceptor, whose next `flush` applies the change.
        case changed(added: [String], revoked: [String])
        case unusable(why: String)
    }

    private struct State {
        var inForce: AllowList
        var isTaken = true
        /// Whether the scheduler leads, and has stored the list that it has taken.
        var isStored = false
        var last: Result<[UInt8], TransportError>
        /// How many readings in a row have repeated `last`.
        var repeats = 0
        /// Whether `last` has been reported as unusable.
        var isUnusable = false
    }

    private let path: String
    private let state: Mutex<State>
    /// It has a lock of its own, because marking a file may wait for the disk.
    private let shown: Mutex<KeysInForce?>

    package init(_ keys: SchedulerKeys) {
        path = keys.list.path
        state = Mutex(State(inForce: keys.list, last: .success(keys.list.bytes)))
        // Without marks, `isthmus keys` says that it has seen no scheduler.
        shown = Mutex(try? KeysInForce(of: keys))
    }

    /// Call it once per `Limits.allowListInterval`.
    package func look() -> News? {
        let news = read()
        let latest = state.withLock { state in
            if case .unusable = news { state.isUnusable = true }
            return state
        }
        // Only a list that the acceptor has taken is in force.
        guard latest.isTaken else { return news }
        shown.withLock { shown in
            do {
                try shown?.show(latest.inForce, isFileUnusable: latest.isUnusable, isStored: latest.isStored)
            } catch {
                shown = nil
            }
        }
        return news
    }

    private func read() -> News? {
        let reading = Result { () throws(TransportError) in try privateBytes(path) }
        let (old, repeats) = state.withLock { state in
            state.repeats = reading == state.last ? state.repeats + 1 : 0
            if state.repeats == 0 { state.isUnusable = false }
            state.last = reading
            return (state.inForce, state.repeats)
        }
        guard repeats > 0, reading != .success(old.bytes) else { return nil }
        let unsettled = Limits.allowListReadingsToRevoke - repeats
        do throws(TransportError) {
            let new = try AllowList(try reading.get(), at: path).replacing(old)
            let (added, revoked) = (new.names(notIn: old), old.names(notIn: new))
            guard revoked.isEmpty || unsettled <= 0 else { return nil }
            state.withLock { ($0.inForce, $0.isTaken) = (new, false) }
            return .changed(added: added, revoked: revoked)
        } catch {
            let isDue = unsettled <= 0 && unsettled.isMultiple(of: Limits.allowListReadingsPerReport)
            return isDue ? .unusable(why: error.description) : nil
        }
    }

    /// The list in force, if it has changed since the last call.
    func take() -> AllowList? {
        state.withLock { state in
            guard !state.isTaken else { return nil }
            state.isTaken = true
            state.isStored = false
            return state.inForce
        }
    }

    func note(isStored: Bool) { state.withLock { $0.isStored = isStored } }
}

extension AllowList {
    /// Throws if this looks like the beginning of a list.
    fileprivate func replacing(_ old: AllowList) throws(TransportError) -> AllowList {
        guard !keys.isEmpty else {
            throw TransportError("\(path) has no key; keep one, such as the operator's, to revoke all others")
        }
        if !endsWithLineEnd, let last = TypedLine.all(in: bytes).last {
            let known = TypedLine.all(in: old.bytes).map(\.text)
            if !known.contains(last.text), known.contains(where: { $0.hasPrefix(last.text) }) {
                throw TransportError("\(path) ends in the middle of line \(last.number)")
            }
        }
        var list = self
        // Sessions belong to the names of their keys, so another name would shut their owners out.
        for (publicKey, key) in old.keys where keys[publicKey]?.role == key.role {
            list.keys[publicKey] = key
        }
        return list
    }

    /// A key with another role counts as another key.
    private func lacks(_ key: AuthorizedKey) -> Bool { keys[key.publicKey] != key }

    fileprivate func names(notIn other: AllowList) -> [String] {
        keys.values.filter(other.lacks).map(\.name).sorted()
    }
}
