// The thread of a journal: it waits for the lock of the directory, and then steps the journal until it is
// closed. All commits that arrive during one fdatasync form the next group.

internal import Posix
internal import TaskModel

struct JournalThread: ~Copyable {
    /// Has the process ID of the lock's holder, for the message of a standby. The lock is on the directory
    /// itself, so removing this file does no harm.
    private static let holderFile = "pid"

    private let folder: Folder
    private let mailbox: JournalMailbox
    private let journal: Journal
    private var poller: Poller
    private var closesAt: Instant?

    static func run(folder: Folder, options: JournalOptions, mailbox: JournalMailbox) {
        do {
            let journal = Journal(disk: FolderDisk(folder), salt: randomUInt64(), options: options)
            var thread = JournalThread(
                folder: folder, mailbox: mailbox, journal: journal, poller: try Poller())
            try thread.poller.watch(mailbox.requestsReady.rawValue, token: 0)
            if try thread.lock() { try thread.serve() }
        } catch {
            mailbox.post([.failed("the journal in \(folder.path) has stopped: \(error)")])
        }
        folder.unlock()
        mailbox.ended.signal()
    }

    /// Returns false if the store is closed first.
    private mutating func lock() throws(PosixError) -> Bool {
        var reported: String?
        while try !folder.tryLock() {
            // The holder may not have written the file yet.
            let digits = (try? folder.open(Self.holderFile).read(16, at: 0)) ?? []
            let holder = Int32(String(decoding: digits, as: UTF8.self)).map { "process \($0)" }
            // A rolling update ends the old pod only when the new one is ready, so both would wait for ever.
            let trouble =
                "\(folder.path) is locked by \(holder ?? "another process"); waiting to take over "
                + "(on Kubernetes, a Deployment needs the strategy Recreate)"
            if trouble != reported { mailbox.post([.troubled(trouble)]) }
            reported = trouble
            _ = try sleep(until: MonotonicClock.now + Limits.journalLockDelay)
            receive()
            guard closesAt == nil else { return false }
        }
        if reported != nil { mailbox.post([.troubled(nil)]) }
        // Only a message depends on it, and a full disk is reported by the journal.
        try? folder.open(Self.holderFile, creates: true).write(Array(String(ownProcessID()).utf8), at: 0)
        return true
    }

    private mutating func serve() throws(PosixError) {
        defer { journal.close() }
        while true {
            receive()
            if let closesAt, !journal.leads || MonotonicClock.now > closesAt { return }
            if !journal.leads, mailbox.isFull {
                _ = try sleep(until: .distantFuture)
                continue
            }
            let progress = journal.step()
            mailbox.post(journal.takeEvents(), wantsSnapshot: journal.wantsSnapshot)
            switch progress {
            case .busy: continue
            case .failed: return
            case .idle, .blocked: guard closesAt == nil else { return }
            }
            // Clients would wait for a leader without learning why.
            if let error = journal.lastError, !journal.leads {
                return mailbox.post([.failed("the journal in \(folder.path) cannot start: \(error)")])
            }
            if progress == .blocked {
                let retry = MonotonicClock.now + Limits.journalRetryDelay
                while closesAt == nil, MonotonicClock.now < retry, try sleep(until: retry) { receive() }
            } else {
                try rest()
            }
        }
    }

    /// Waits for a request.
    private mutating func rest() throws(PosixError) {
        if !journal.isSettled {
            if try sleep(until: MonotonicClock.now + Limits.journalSettleDelay) { return }
            journal.settle()
        }
        _ = try sleep(until: .distantFuture)
    }

    private mutating func receive() {
        for request in mailbox.takeRequests() {
            switch request {
            case .append(let commit): journal.append(commit)
            case .replace(let snapshot): journal.replace(with: snapshot)
            case .close: closesAt = MonotonicClock.now + Limits.journalCloseTime
            }
        }
    }

    /// Returns whether the loop has ended the sleep.
    private mutating func sleep(until deadline: Instant) throws(PosixError) -> Bool {
        guard mailbox.prepareToSleep() else { return true }
        guard try !poller.wait(until: deadline, now: MonotonicClock.now).isEmpty else { return false }
        mailbox.requestsReady.drain()
        return true
    }
}
