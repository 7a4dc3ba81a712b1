// How `isthmus keys` learns what running schedulers have made of a change. The command knows only the folder,
// to which a scheduler need not be able to write, and it may run as another user or in another container.
// So each scheduler puts marks on its `scheduler.key`: one for itself, and one for each key that it admits.

import Posix
package import TaskModel

extension Limits {
    /// A scheduler takes three seconds to revoke a key. The rest is for a busy machine.
    static let keyConfirmationTime = Interval.seconds(20)
    static let keyConfirmationDelay = Interval.milliseconds(50)
}

private enum Mark {
    static let running = 0
    static let listUnusable = 1
    static let stored = 2

    /// 61 bits of the FNV-1a hash, above the other marks.
    static func of(_ publicKey: String) -> Int {
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        for byte in publicKey.utf8 { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01b3 }
        return Int(hash >> 3) | 1 << 61
    }
}

/// The marks of one scheduler. Its owner drops it after an error, which removes all marks, because a missing
/// one would confirm a revocation.
struct KeysInForce {
    private let marks: FileMarks
    private var shown: Set<Int> = []

    init(of keys: SchedulerKeys) throws(PosixError) {
        marks = try FileMarks(on: CurrentUser.expandingHome(in: keys.folder) + "/scheduler.key")
        try show(keys.list, isFileUnusable: false, isStored: false)
        try marks.set(Mark.running, true)
    }

    mutating func show(_ list: AllowList, isFileUnusable: Bool, isStored: Bool) throws(PosixError) {
        // The mark must never stand beside the keys of a list that is not stored.
        if !isStored { try marks.set(Mark.stored, false) }
        var wanted = Set(list.keys.keys.map(Mark.of))
        if isFileUnusable { wanted.insert(Mark.listUnusable) }
        for mark in wanted.symmetricDifference(shown) { try marks.set(mark, wanted.contains(mark)) }
        shown = wanted
        if isStored { try marks.set(Mark.stored, true) }
    }
}

/// Keys that have been added to the file `authorized`, or removed from it.
package struct KeyChange {
    package enum Answer {
        /// A running scheduler admits the added key, or the leader has stored that the keys are revoked.
        case confirmed
        /// The schedulers of this folder refuse the removed keys, but none of them has stored that.
        case notStored
        /// No scheduler can be seen. One on another machine shows no marks.
        case noScheduler
        /// A scheduler keeps its old list, because it cannot use the file.
        case listUnusable
        /// A scheduler runs, but has not taken the change in time.
        case late
    }

    let folder: String
    let publicKeys: Set<String>
    package let roles: Set<Role>
    let admits: Bool

    /// Waits for the schedulers that use the folder.
    package func awaitAnswer() -> Answer {
        do {
            return try watch(try FileMarks(on: folder + "/scheduler.key"))
        } catch {
            // The folder has no `scheduler.key` that can be read, or its file system has no locks.
            return .noScheduler
        }
    }

    private func watch(_ marks: FileMarks) throws(PosixError) -> Answer {
        var poller = try Poller()
        let began = MonotonicClock.now
        // Marks follow the file with a delay, so at first they may describe an earlier content.
        let marksAreCurrent = began + Limits.allowListInterval * 4
        while true {
            let now = MonotonicClock.now
            var admitted = 0
            for key in publicKeys where try marks.isSetElsewhere(Mark.of(key)) { admitted += 1 }
            let isStored = try marks.isSetElsewhere(Mark.stored)
            // This is asked last, because the marks of the keys also vanish when their scheduler ends.
            guard try marks.isSetElsewhere(Mark.running) else { return .noScheduler }
            if admits, admitted > 0 { return .confirmed }
            if now >= marksAreCurrent {
                if !admits, admitted == 0, isStored { return .confirmed }
                if try marks.isSetElsewhere(Mark.listUnusable) { return .listUnusable }
            }
            guard now < began + Limits.keyConfirmationTime else {
                return !admits && admitted == 0 ? .notStored : .late
            }
            _ = try poller.wait(until: now + Limits.keyConfirmationDelay, now: now)
        }
    }
}
