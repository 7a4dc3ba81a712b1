internal import CPosix
internal import Glibc
package import TaskModel

/// A program with everything that it starts. It is for a process that has no other children, and that has
/// called `prepare`: all descendants of that process belong to the tree, in any session or group.
///
/// The program stays in the group of this process, so whoever kills that group also kills the program.
package struct ProcessTree: ~Copyable {
    private let root: Int32
    private let descriptor: FileDescriptor
    private var status: ExitStatus?

    /// Makes this process adopt orphans, and survive a script's `kill 0`.
    package static func prepare() throws(PosixError) {
        try Orphans.adopt()
        cposix_ignore_group_signals()
    }

    /// The texts are bytes, because names of files need not be UTF-8. None may contain a zero.
    ///
    /// - Parameters:
    ///   - folder: where the program starts, and a relative `path` begins; empty for the current one.
    ///   - descriptors: the n-th one becomes descriptor n of the program. It inherits no others.
    package init(
        _ path: [UInt8], arguments: [[UInt8]], environment: [[UInt8]], folder: [UInt8], descriptors: [Int32]
    ) throws(PosixError) {
        var process: pid_t = 0
        // Safe: the copies end with a zero, and are only read during the call.
        let words = unsafe arguments.map { unsafe strdup(terminated($0)) }
        let variables = unsafe environment.map { unsafe strdup(terminated($0)) }
        defer { unsafe (words + variables).forEach { unsafe free($0) } }
        let error = unsafe cposix_spawn_in_group(
            terminated(path), words + [nil], variables + [nil], descriptors, Int32(descriptors.count),
            terminated(folder), &process)
        guard error == 0 else {
            throw PosixError("starting \(String(decoding: path, as: UTF8.self))", code: error)
        }
        descriptor = try Self.watch(process)
        root = process
    }

    private static func watch(_ process: pid_t) throws(PosixError) -> FileDescriptor {
        let pidfd = cposix_pidfd_open(process)
        guard pidfd < 0 else { return FileDescriptor(owning: pidfd) }
        let failure = PosixError("pidfd_open")
        Orphans.killDescendants()
        throw failure
    }

    /// Readable once the program has ended.
    package var rawValue: Int32 { descriptor.rawValue }

    /// How the program ended; nil while it runs. Also reaps the orphans that have ended.
    package mutating func reap() -> ExitStatus? {
        _ = reapAll()
        return status
    }

    /// Whether all processes have ended.
    package mutating func isEmpty() -> Bool { !reapAll() }

    /// Sends SIGTERM to all processes.
    package func terminate() { Orphans.terminateDescendants() }

    /// Kills all processes and waits for their end. The deadline is for those that belong to another user,
    /// or that hang in the kernel.
    package mutating func kill(until deadline: Instant) {
        // A process may have started another one since it was found, so this takes rounds.
        while reapAll(), MonotonicClock.now < deadline {
            Orphans.killDescendants()
            usleep(500)
        }
    }

    /// Returns whether a child is left.
    private mutating func reapAll() -> Bool {
        while true {
            var found: Int32 = 0
            let process = unsafe waitpid(-1, &found, WNOHANG)
            if process <= 0 { return process == 0 }
            if process == root, status == nil { status = ExitStatus(waitStatus: found) }
        }
    }
}

/// A pipe through which a child writes. Reads do not block; the child's writes do.
package struct OutputPipe: ~Copyable {
    package let reading: FileDescriptor
    package let writing: FileDescriptor

    package init() throws(PosixError) {
        var ends: [Int32] = [0, 0]
        _ = try checked("pipe", unsafe cposix_pipe(&ends))
        let ours = FileDescriptor(owning: ends[0])
        let theirs = FileDescriptor(owning: ends[1])
        try ours.setNonBlocking()
        reading = ours
        writing = theirs
    }
}

/// What is at a path, as far as it matters for starting a program.
package enum PathKind: Sendable {
    case missing, folder, program, otherFile

    package init(_ path: [UInt8]) {
        var found = stat()
        if unsafe stat(terminated(path), &found) != 0 {
            self = .missing
        } else if found.st_mode & S_IFMT == S_IFDIR {
            self = .folder
        } else {
            self = unsafe access(terminated(path), X_OK) == 0 ? .program : .otherFile
        }
    }
}

private func terminated(_ text: [UInt8]) -> [CChar] { text.map { CChar(truncatingIfNeeded: $0) } + [0] }
