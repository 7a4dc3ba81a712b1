internal import Glibc
internal import Posix
internal import Synchronization
internal import TaskModel

/// Records what the runner is doing in memory that the worker can read at any time, even after this process
/// has died (docs/internals/wire-protocol.md, "The executor's socket"). It shows the worker whether an
/// attempt is running, is waiting for an initializer, or is held up by something else between two attempts.
///
/// Unchecked because it holds a pointer. Only this value uses the mapping, and only the runner's thread
/// writes to it, except for the word that `socketIsLost` writes.
@safe struct Activity: ~Copyable, @unchecked Sendable {
    enum Kind: UInt32 {
        case nothing = 1
        case attempt = 2
        case initializer = 3
    }

    private static let kindOffset = 8
    private static let socketOffset = 12
    private static let sessionOffset = 16

    /// Nil without a journal. The worker then assumes that attempts are running.
    private let page: UnsafeMutableRawPointer?

    /// Maps the header of the journal. The descriptor stays open for `Journal`.
    init() {
        guard fcntl(Journal.descriptor, Journal.getSeals) >= 0 else {
            unsafe page = nil
            return
        }
        let base = unsafe mmap(
            nil, Journal.headerBytes, PROT_READ | PROT_WRITE, MAP_SHARED, Journal.descriptor, 0)
        unsafe page = unsafe base == MAP_FAILED ? nil : base
    }

    deinit {
        if let page = unsafe page { unsafe munmap(page, Journal.headerBytes) }
    }

    func become(_ kind: Kind, of session: SessionID = SessionID(0)) {
        guard let page = unsafe page else { return }
        unsafe page.storeBytes(
            of: session.rawValue.littleEndian, toByteOffset: Self.sessionOffset, as: UInt64.self)
        // The session must be visible before the word that says what it means.
        atomicMemoryFence(ordering: .releasing)
        unsafe page.storeBytes(of: kind.rawValue.littleEndian, toByteOffset: Self.kindOffset, as: UInt32.self)
    }

    /// Records that the socket to the worker cannot be used any more and that this process is about to end
    /// itself. Can be called from any thread.
    func socketIsLost() {
        unsafe page?.storeBytes(of: UInt32(1).littleEndian, toByteOffset: Self.socketOffset, as: UInt32.self)
    }
}
