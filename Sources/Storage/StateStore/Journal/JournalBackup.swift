// Copies a journal that a scheduler may be writing to, without its lock.
//
// A commit is in the newest segment before it is confirmed, and its record never changes afterwards. So it is
// enough to read that one file as a new leader would, up to the size that it had when it was opened. If a
// snapshot replaces it meanwhile, the open file stays readable.

internal import Posix
internal import TaskModel

extension Limits {
    /// A snapshot may remove the segment between the listing and the opening. Snapshots are seconds apart.
    fileprivate static let backupOpeningsMax = 5
}

/// Makes `target`, which is new or empty, a journal with all that was confirmed in `source` before the call.
/// Returns its size in bytes.
package func backUpJournal(in source: String, to target: String) throws(StateError) -> Int {
    guard fileExists(source) else {
        throw StateError("\(source) does not exist: give the scheduler's --state")
    }
    let reader = try openNewestSegment(on: FolderDisk(try folder(source)))
    let (isNew, copy) = (!fileExists(target), try folder(target))
    let disk = FolderDisk(copy)
    guard try isFree(copy), try disk.list().isEmpty else {
        throw StateError("\(target) is not empty, and a backup overwrites nothing: name a new folder")
    }
    defer { copy.unlock() }
    do {
        return try copyCommits(of: reader, to: disk)
    } catch {
        // Whatever cannot be removed is refused by a scheduler, because it has no segment.
        for name in [JournalFiles.draft, JournalFiles.segment(1), JournalFiles.epoch(reader.epoch)] {
            try? disk.remove(name)
        }
        if isNew { removeEmptyFolder(target) }
        throw StateError("\(error). No backup was made")
    }
}

private func folder(_ path: String) throws(StateError) -> Folder {
    do { return try Folder(path: path) } catch {
        throw StateError("cannot \(error). Make the backup as the user of the scheduler")
    }
}

/// Takes the lock, which keeps out a second backup and a scheduler.
private func isFree(_ folder: Folder) throws(StateError) -> Bool {
    do { return try folder.tryLock() } catch { throw StateError("cannot \(error)") }
}

private func openNewestSegment(on disk: any JournalDisk) throws(StateError) -> JournalReader {
    var failure = StateError("\(disk.path) has no journal: give the scheduler's --state")
    for _ in 0..<Limits.backupOpeningsMax {
        do {
            let reader = try JournalReader(disk, keepsAll: false)
            if reader.name != nil { return reader }
        } catch {
            failure = error
        }
    }
    throw failure
}

private func copyCommits(of reader: JournalReader, to disk: any JournalDisk) throws(StateError) -> Int {
    // This comes first, so that no scheduler takes an interrupted backup for an empty state.
    try disk.create(JournalFiles.epoch(reader.epoch))
    try disk.syncFolder()
    try disk.create(JournalFiles.draft)
    let header = SegmentHeader(salt: randomUInt64(), snapshotEnd: reader.snapshotEnd, epoch: reader.epoch)
    let writer = SegmentWriter(
        JournalFiles.draft, on: disk, header: header, chain: header.salt, queue: [], fillBytes: 0)
    var ending: JournalReader.Ending?
    while ending == nil {
        var events: [StateEvent] = []
        ending = try reader.read(budget: Limits.journalGroupBytes, into: &events)
        if case .damaged(let why) = ending { throw StateError(why) }
        if case .unreadable(let why) = ending { throw StateError(why) }
        for case .read(let commit) in events { writer.append(commit) }
        try writer.flush(budget: .max)
    }
    try writer.finish()
    try disk.rename(JournalFiles.draft, to: JournalFiles.segment(1))
    try disk.syncFolder()
    return writer.header.end
}
