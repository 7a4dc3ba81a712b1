// The logic of the embedded journal, without thread, lock or clock, so that the simulator can run it.
//
//     opening ──▶ reading ──▶ taking over ──▶ leading
//                    └──▶ failed
//
// To take over is to make durable what was read, and then the new epoch. A step that fails because of the
// disk can be repeated.

internal import TaskModel

/// A journal on a disk that nobody else writes to. Only `step`, `settle` and `close` use the disk.
package final class Journal {
    /// What the caller does after a step.
    package enum Progress: Sendable {
        /// Step again.
        case busy
        /// Step again after `append` or `replace`. Call `settle` if neither comes soon.
        case idle
        /// The disk has failed. Step again after a pause.
        case blocked
        /// Nothing more will happen.
        case failed
    }

    private enum Phase {
        case opening
        case reading(JournalReader)
        case takingOver(JournalReader, damage: String?)
        case leading(JournalWriter)
        case ended
    }

    private let disk: any JournalDisk
    private let options: JournalOptions
    private let salt: UInt64
    private var phase = Phase.opening
    private var events: [StateEvent] = []
    private var trouble: String?
    /// Outlives a failed step of the takeover, because it knows which writes are in doubt.
    private var successor: JournalWriter?
    private var appended: UInt64 = 0
    private var confirmed: UInt64 = 0

    /// `salt` is a random number. It tells the records of new segments from those of all others.
    package init(disk: any JournalDisk, salt: UInt64, options: JournalOptions = JournalOptions()) {
        self.disk = disk
        self.salt = salt
        self.options = options
    }

    private var writer: JournalWriter? {
        if case .leading(let writer) = phase { writer } else { nil }
    }

    package var leads: Bool { writer != nil }

    /// Why a step was last blocked.
    private(set) var lastError: StateError?

    /// See `CommitStore.wantsSnapshot`.
    package var wantsSnapshot: Bool { writer?.wantsSnapshot ?? false }

    /// Whether `settle` has nothing to do.
    package var isSettled: Bool { writer?.isSettled ?? true }

    /// Queues a commit, which is not empty. It is dropped unless the journal leads.
    package func append(_ commit: [UInt8]) {
        guard let writer else { return }
        writer.append(commit)
        appended += 1
    }

    /// Queues a snapshot. See `CommitStore.replace`.
    package func replace(with snapshot: [[UInt8]]) { writer?.replace(with: snapshot) }

    /// The events since the last call.
    package func takeEvents() -> [StateEvent] {
        defer { events = [] }
        return events
    }

    /// Reads a few commits, or takes over, or stores one group of commits and one slice of a snapshot.
    package func step() -> Progress {
        do {
            switch phase {
            case .opening: phase = .reading(try JournalReader(disk, keepsAll: options.repairs))
            case .reading(let reader): try read(reader)
            case .takingOver(let reader, let damage): try takeOver(from: reader, damage: damage)
            case .leading(let writer): try write(writer)
            case .ended: return .failed
            }
        } catch {
            lastError = error
            report(
                "\(error). Nothing is confirmed until the disk has room and works; the journal keeps trying")
            return .blocked
        }
        report(nil)
        return writer?.isIdle == true ? .idle : .busy
    }

    /// Makes the last seal durable, so that damage to the last commits is noticed even after a loss of power,
    /// or with damage to a header.
    package func settle() {
        // No commit depends on it, and the next one reports a disk that still fails.
        try? writer?.settle()
    }

    /// Leaves the files in their smallest form. Commits that no step has stored are dropped.
    package func close() {
        if writer?.isIdle == false { writer?.dropSnapshot() }
        // What remains undone is the same as after a crash.
        try? writer?.finish()
        phase = .ended
    }

    private func read(_ reader: JournalReader) throws(StateError) {
        switch try reader.read(budget: min(options.groupBytes, Limits.journalBufferBytes), into: &events) {
        case nil:
            break
        case .intact:
            if let warning = reader.warning { warn(warning) }
            phase = .takingOver(reader, damage: nil)
        case .damaged(let damage) where options.repairs:
            phase = .takingOver(reader, damage: damage)
        case .damaged(let damage):
            fail(
                "\(damage). Restore the directory from a backup, or start once with --state-repair to keep "
                    + "the intact commits and give up all later ones")
        case .unreadable(let reason):
            fail(reason)
        }
    }

    private func takeOver(from reader: JournalReader, damage: String?) throws(StateError) {
        let epoch = reader.epoch + 1
        if successor == nil { successor = try makeWriter(reader, epoch: epoch, isDamaged: damage != nil) }
        let writer = successor!
        while !writer.isIdle {
            try writer.writeCommits()
            try writer.writeSnapshot()
        }
        // Cuts off a torn tail for good. Otherwise its records could become valid again after new ones.
        try writer.finish()
        try disk.remove(JournalFiles.draft)
        try disk.create(JournalFiles.epoch(epoch))
        try disk.syncFolder()
        for old in reader.files.epochs { try disk.remove(JournalFiles.epoch(old)) }
        if let damage {
            let copy = reader.name == nil ? "" : "; see \(disk.path)/\(JournalFiles.damaged(epoch: epoch))"
            warn("\(damage). The repair has given up all later ones\(copy)")
        }
        report(nil)
        phase = .leading(writer)
        events.append(.leads(Epoch(epoch)))
    }

    private func makeWriter(
        _ reader: JournalReader, epoch: UInt64, isDamaged: Bool
    ) throws(StateError) -> JournalWriter {
        if isDamaged, let name = reader.name { try copy(name, to: JournalFiles.damaged(epoch: epoch)) }
        let current = isDamaged ? nil : reader.makeWriter(epoch: epoch, fillBytes: options.fillBytes)
        let writer = JournalWriter(
            disk, options: options, epoch: epoch, salt: salt, number: reader.files.segments.last ?? 0,
            current: current, isNameInDoubt: reader.isNameInDoubt)
        if current == nil { writer.replace(with: reader.kept) }
        return writer
    }

    /// A rename would leave a moment in which the journal has no segment.
    private func copy(_ name: String, to new: String) throws(StateError) {
        try disk.create(new)
        for offset in stride(from: 0, to: try disk.size(of: name), by: Limits.journalBufferBytes) {
            try disk.write(new, try disk.read(name, at: offset, count: Limits.journalBufferBytes), at: offset)
        }
        try disk.sync(new)
        try disk.syncFolder()
    }

    private func write(_ writer: JournalWriter) throws(StateError) {
        var failure: StateError?
        do { try writer.writeCommits() } catch { failure = error }
        if let unconfirmed = writer.unconfirmed, appended - UInt64(unconfirmed) > confirmed {
            confirmed = appended - UInt64(unconfirmed)
            if failure == nil { report(nil) }
            events.append(.written(confirmed))
        }
        do {
            try writer.writeSnapshot()
        } catch {
            writer.dropSnapshot()
            warn("\(error). The snapshot is given up, and the journal grows until the next one succeeds")
        }
        if let failure { throw failure }
    }

    private func report(_ trouble: String?) {
        guard trouble != self.trouble else { return }
        self.trouble = trouble
        events.append(.troubled(trouble))
    }

    /// Reports a trouble that is over already.
    private func warn(_ text: String) { events += [.troubled(text), .troubled(trouble)] }

    private func fail(_ reason: String) {
        report(nil)
        events.append(.failed(reason))
        phase = .ended
    }
}
