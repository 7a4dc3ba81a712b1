internal import Posix
package import TaskModel

/// Keeps the state in a directory. A thread of its own waits for the lock, reads and writes.
package final class JournalStore: CommitStore {
    package let durability = Durability.journal
    package let lease: Interval? = nil

    private let mailbox: JournalMailbox
    private var thread: OSThread?
    /// Events from the mailbox, the next one last.
    private var events: [StateEvent] = []

    /// Creates the directory if it does not exist, and throws if it cannot be written to. With `repairs`, a
    /// damaged journal is saved aside and replaced with the commits before the damage.
    package convenience init(directory: String, repairs: Bool = false) throws(StateError) {
        var options = JournalOptions()
        options.repairs = repairs
        try self.init(directory: directory, options: options)
    }

    package init(directory: String, options: JournalOptions) throws(StateError) {
        let (mailbox, folder): (JournalMailbox, Folder)
        do {
            folder = try Folder(path: directory)
        } catch {
            throw StateError(
                "cannot \(error). The journal needs a directory that only this user can write to")
        }
        do {
            mailbox = try JournalMailbox()
            self.mailbox = mailbox
            thread = try OSThread(name: "journal") { [mailbox, folder] in
                JournalThread.run(folder: folder, options: options, mailbox: mailbox)
            }
        } catch {
            throw StateError("cannot start the journal in \(directory): \(error)")
        }
    }

    deinit { close() }

    package var pollDescriptor: Int32? { mailbox.eventsReady.rawValue }

    package var wantsSnapshot: Bool { mailbox.wantsSnapshot }

    package func next(now: Instant) -> StateEvent? {
        if events.isEmpty { events = mailbox.takeEvents().reversed() }
        return events.popLast()
    }

    package func append(_ commit: [UInt8]) { mailbox.send(.append(commit)) }

    package func replace(with snapshot: [[UInt8]]) { mailbox.send(.replace(snapshot)) }

    package func close() {
        guard let thread = self.thread.take() else { return }
        mailbox.send(.close)
        // A thread that hangs in the disk is left behind. It keeps the lock, because it may still write.
        if mailbox.waitForEnd(until: MonotonicClock.now + Limits.journalCloseTime) { thread.join() }
    }
}
