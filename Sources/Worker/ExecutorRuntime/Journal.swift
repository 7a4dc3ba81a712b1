internal import Glibc
internal import Posix
internal import Synchronization
internal import TaskModel
internal import Wire

/// A copy of the outcomes that have not been sent yet, in memory that the worker can read after this process
/// has died (docs/internals/wire-protocol.md, "The executor's socket"). So a task that kills the executor
/// does not destroy the results of earlier tasks.
///
/// Unchecked because it holds a pointer. Only this value uses the mapping, and access is exclusive, because
/// the journal is protected by the lock around `OutcomeOutput`.
@safe struct Journal: ~Copyable, @unchecked Sendable {
    /// Descriptor 4 of an executor.
    static let descriptor: Int32 = 4
    static let headerBytes = 64
    /// The constant F_GET_SEALS. The call succeeds only for memory files.
    static let getSeals: Int32 = 1034

    /// Nil without a journal. Unsent outcomes are then lost if this process dies.
    private let memory: UnsafeMutableRawBufferPointer?
    private var used = 0

    /// A descriptor that appends to the journal's file, behind its mapped part; -1 without a journal. Its
    /// number is above those that a task might close and use again.
    static func descriptorForDumps() -> Int32 {
        guard fcntl(descriptor, getSeals) >= 0, fcntl(descriptor, F_SETFL, O_APPEND) == 0 else { return -1 }
        return fcntl(descriptor, F_DUPFD_CLOEXEC, 200)
    }

    /// Maps the journal and closes its descriptor, so that tasks do not see it.
    init() {
        let count = Limits.executorJournalBytes
        guard fcntl(Self.descriptor, Self.getSeals) >= 0 else {
            unsafe memory = nil
            return
        }
        let file = FileDescriptor(owning: Self.descriptor)
        guard let size = try? file.size(), size == count else {
            _ = file.release()
            unsafe memory = nil
            return
        }
        let base = unsafe mmap(nil, count, PROT_READ | PROT_WRITE, MAP_SHARED, file.rawValue, 0)
        guard let base = unsafe base, unsafe base != MAP_FAILED else {
            unsafe memory = nil
            return
        }
        unsafe memory = UnsafeMutableRawBufferPointer(start: base, count: count)
    }

    deinit {
        if let memory = unsafe memory { unsafe munmap(memory.baseAddress, memory.count) }
    }

    /// Copies the records from offset `start` to the end of `bytes`, if there is space for them.
    mutating func append(_ bytes: [UInt8], from start: Int) {
        guard let memory = unsafe memory else { return }
        let end = Self.headerBytes + used
        let count = bytes.count - start
        guard end + count <= Limits.executorJournalBytes - Limits.directJournalBytes else { return }
        // Safe: the guard ensures that the target is inside the mapping.
        unsafe bytes.withUnsafeBytes { bytes in
            unsafe memory[end..<(end + count)].copyBytes(from: bytes[start...])
        }
        used += count
        publish()
    }

    /// Empties the journal, because all outcomes in it have been sent.
    mutating func clear() {
        guard used > 0 else { return }
        used = 0
        publish()
    }

    /// The bytes must be visible before the count that includes them.
    private func publish() {
        atomicMemoryFence(ordering: .releasing)
        unsafe memory?.storeBytes(of: UInt32(used).littleEndian, as: UInt32.self)
    }
}

extension ExecutorChannel {
    /// Returns what `write` appends to `dumpDescriptor`, and removes it: what stays there explains a crash.
    package func takeDump(_ write: () -> Void) -> String {
        // A task may have closed the descriptor, and opened a file of its own with that number.
        guard fcntl(dumpDescriptor, Journal.getSeals) >= 0 else { return "" }
        write()
        var bytes = [UInt8](repeating: 0, count: Limits.stackDumpBytesMax)
        // Safe: the kernel writes at most `count` bytes, during the call.
        let count = unsafe pread(dumpDescriptor, &bytes, bytes.count, Limits.executorJournalBytes)
        _ = ftruncate(dumpDescriptor, Limits.executorJournalBytes)
        return String(decoding: bytes.prefix(max(count, 0)), as: UTF8.self)
    }
}
