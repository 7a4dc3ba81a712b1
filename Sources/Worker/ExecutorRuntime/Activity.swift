internal import Glibc
internal import Posix
internal import Synchronization
internal import TaskModel
internal import Wire

/// Records what the runner is doing in memory that the worker can read at any time, even after this process
/// has died (docs/internals/wire-protocol.md, "The executor's socket"). It shows the worker whether an
/// attempt is running, is waiting for an initializer, or is held up by something else between two attempts.
///
/// Unchecked because it holds a pointer. Only this value uses the mapping, and only the runner's thread
/// writes to it, except for what `socketIsLost` and `noteDirectCall` write.
@safe struct Activity: ~Copyable, @unchecked Sendable {
    enum Kind: UInt32 {
        case nothing = 1
        case attempt = 2
        case initializer = 3
    }

    private static let kindOffset = 8
    private static let socketOffset = 12
    private static let sessionOffset = 16
    private static let taskOffset = 24
    private static let attemptOffset = 40
    private static let sectionsOffset = 44
    private static let startsOffset = 48

    /// Nil without a journal. The worker then assumes that attempts are running.
    private let page: UnsafeMutableRawPointer?
    /// A host counts as running between its guests too.
    let isHosting = Atomic<Bool>(false)

    /// Maps the journal. The descriptor stays open for `Journal`.
    init() {
        guard fcntl(Journal.descriptor, Journal.getSeals) >= 0 else {
            unsafe page = nil
            return
        }
        let base = unsafe mmap(
            nil, Limits.executorJournalBytes, PROT_READ | PROT_WRITE, MAP_SHARED, Journal.descriptor, 0)
        unsafe page = unsafe base == MAP_FAILED ? nil : base
    }

    deinit {
        if let page = unsafe page { unsafe munmap(page, Limits.executorJournalBytes) }
    }

    func become(_ kind: Kind, of session: SessionID = SessionID(0)) {
        guard let page = unsafe page, !isHosting.load(ordering: .relaxed) else { return }
        unsafe page.storeBytes(
            of: session.rawValue.littleEndian, toByteOffset: Self.sessionOffset, as: UInt64.self)
        // The session must be visible before the word that says what it means.
        atomicMemoryFence(ordering: .releasing)
        unsafe page.storeBytes(of: kind.rawValue.littleEndian, toByteOffset: Self.kindOffset, as: UInt32.self)
    }

    /// From now on, the worker may take new output as that of this attempt.
    func beginOutput(of attempt: AttemptID) {
        store(attempt.task.session.rawValue, at: Self.taskOffset)
        store(attempt.task.sequence, at: Self.taskOffset + 8)
        store(UInt32(0), at: Self.sectionsOffset)
        atomicMemoryFence(ordering: .releasing)
        store(attempt.number, at: Self.attemptOffset)
    }

    func endOutput() { store(UInt32(0), at: Self.attemptOffset) }

    /// Where the output of the next attempt begins.
    func note(start: Int, of kind: OutcomePart) {
        store(UInt64(start), at: Self.startsOffset + (kind == .standardOutput ? 0 : 8))
    }

    /// The low half of the word counts the sections that are open, and the high half all that have begun.
    func noteSection(begins: Bool) {
        guard let word = unsafe page?.load(fromByteOffset: Self.sectionsOffset, as: UInt32.self) else {
            return
        }
        store(begins ? word.littleEndian &+ 0x1_0001 : word.littleEndian &- 1, at: Self.sectionsOffset)
    }

    /// Keeps the record of a direct call that the worker does not know, behind its length. The caller holds
    /// the lock of the channel's state.
    func noteDirectCall(_ record: [UInt8]?) {
        let offset = Limits.executorJournalBytes - Limits.directJournalBytes
        if let record {
            precondition(record.count < Limits.directJournalBytes, "the record has a fixed size")
            unsafe page?.advanced(by: offset + 1).copyMemory(from: record, byteCount: record.count)
        }
        atomicMemoryFence(ordering: .releasing)
        store(UInt8(record?.count ?? 0), at: offset)
    }

    /// All offsets are inside the journal.
    @inline(__always) private func store<Word: FixedWidthInteger & BitwiseCopyable>(
        _ word: Word, at offset: Int
    ) {
        unsafe page?.storeBytes(of: word.littleEndian, toByteOffset: offset, as: Word.self)
    }

    /// Records that the socket to the worker cannot be used any more and that this process is about to end
    /// itself. Can be called from any thread.
    func socketIsLost() {
        unsafe page?.storeBytes(of: UInt32(1).littleEndian, toByteOffset: Self.socketOffset, as: UInt32.self)
    }
}
