// Writes a journal: commits to the current segment, and a snapshot to a draft beside it.
//
// The draft is written in slices between the groups of commits, so that these do not wait for all of it.
// Commits that arrive meanwhile go to both files. When the draft has caught up, a rename makes it the
// current segment. Until that name is durable, a crash may leave either segment, so nothing is confirmed.

final class JournalWriter {
    private let disk: any JournalDisk
    private let options: JournalOptions
    private let epoch: UInt64
    private var salt: UInt64
    /// That of the newest segment.
    private var number: UInt64
    private var current: SegmentWriter?
    private var draft: SegmentWriter?
    private var draftExists = false
    private var naming = Naming.unsynced
    /// Growth is counted from here after a snapshot has failed, so that it is not tried again at once.
    private var endAtFailure = 0
    /// The size of the last group. It exceeds `groupBytes` if a single commit does.
    private var lastGroupBytes = 0

    private enum Naming { case unsynced, inDoubt, durable }

    /// Without a current segment, the first call must be `replace`.
    /// - Parameter isNameInDoubt: whether a sync of the current segment's name may have failed.
    init(
        _ disk: any JournalDisk, options: JournalOptions, epoch: UInt64, salt: UInt64, number: UInt64,
        current: SegmentWriter?, isNameInDoubt: Bool
    ) {
        self.disk = disk
        self.options = options
        self.epoch = epoch
        self.salt = salt
        self.number = number
        self.current = current
        if isNameInDoubt { naming = .inDoubt }
    }

    /// How many of the last commits are not safe yet; nil while that is unknown.
    var unconfirmed: Int? { naming == .durable ? current?.queued : nil }

    var isIdle: Bool { unconfirmed == 0 && draft == nil }
    var isSettled: Bool { current?.isSettled ?? true }

    var wantsSnapshot: Bool {
        guard draft == nil, naming == .durable, let header = current?.header else { return false }
        let grown = header.end - max(header.snapshotEnd, endAtFailure)
        return grown > max(options.snapshotBytesMin, header.snapshotEnd - SegmentHeader.recordsStart)
    }

    func append(_ commit: [UInt8]) {
        precondition(!commit.isEmpty, "a commit is not empty")
        current?.append(commit)
        draft?.append(commit)
    }

    func replace(with snapshot: [[UInt8]]) {
        precondition(!snapshot.contains(where: \.isEmpty), "a commit is not empty")
        let end = snapshot.reduce(SegmentHeader.recordsStart) {
            $0 + SegmentParser.recordHeaderBytes + $1.count
        }
        salt &+= 1
        draftExists = false
        draft = SegmentWriter(
            JournalFiles.draft, on: disk, header: SegmentHeader(salt: salt, snapshotEnd: end, epoch: epoch),
            chain: salt, queue: snapshot, fillBytes: options.fillBytes)
    }

    /// Stores one group of commits.
    func writeCommits() throws(StateError) {
        guard let current else { return }
        if naming != .durable { try publish(current) }
        let start = current.header.end
        if current.queued > 0 { try current.flush(budget: options.groupBytes) }
        lastGroupBytes = current.header.end - start
    }

    /// Stores one slice of the snapshot, if there is one. The slice is larger than a group, so that the
    /// draft catches up.
    func writeSnapshot() throws(StateError) {
        guard let draft, current == nil || naming == .durable else { return }
        if !draftExists { try disk.create(draft.name) }
        draftExists = true
        try draft.flush(budget: 2 * max(options.groupBytes, lastGroupBytes))
        guard draft.header.end >= draft.header.snapshotEnd, draft.queued <= current?.queued ?? 0 else {
            return
        }
        try draft.finish()
        try rename(draft)
        current = draft
        self.draft = nil
        endAtFailure = 0
    }

    /// Gives up the snapshot. The commits that it would have replaced have the same meaning.
    func dropSnapshot() {
        draft = nil
        endAtFailure = current?.header.end ?? 0
        // The next draft replaces the file if this fails.
        try? disk.remove(JournalFiles.draft)
    }

    func settle() throws(StateError) { try current?.settle() }

    func finish() throws(StateError) { try current?.finish() }

    private func rename(_ segment: SegmentWriter) throws(StateError) {
        try disk.rename(segment.name, to: JournalFiles.segment(number + 1))
        number += 1
        segment.name = JournalFiles.segment(number)
        naming = .unsynced
    }

    private func publish(_ current: SegmentWriter) throws(StateError) {
        // A second fsync proves nothing unless there is a new change for it to write.
        if naming == .inDoubt { try rename(current) }
        naming = .inDoubt
        try disk.syncFolder()
        naming = .durable
        // Older segments are never read. If they cannot be removed now, they are after the next snapshot.
        for old in (try? JournalFiles(on: disk))?.segments ?? [] where old < number {
            try? disk.remove(JournalFiles.segment(old))
        }
    }
}
