// The programs that an attempt has started end with it if it is stopped. What earlier attempts have started
// stays, such as the server of an actor, and so does what these programs start.
//
// Nothing is recorded when a program starts, so it does not matter which language or library has started it.
// The kernel's list of processes is read when a stopped attempt ends.

internal import Glibc
internal import Posix
internal import TaskModel

extension ExecutorLimits {
    /// Work that takes less has not started a program, and need not pay for a look at the kernel.
    static let programStartMin = Interval.microseconds(250)
    /// More processes than a machine starts in one tick of its clock. Their ids wrap around.
    static let processesPerTickMax: Int32 = 4_096
    /// A program may start another one before it is killed, so it takes rounds.
    static let killRoundsMax = 16
}

enum StartedPrograms {
    private struct Process {
        let id: Int32
        let parent: Int32
        let group: Int32
        /// In ticks since the machine has started.
        let start: Int64

        init?(_ id: Int32) {
            // The name, which is in brackets, may contain anything.
            guard let bytes = try? readSmallFile("/proc/\(id)/stat"),
                let end = bytes.lastIndex(of: UInt8(ascii: ")"))
            else { return nil }
            let fields = String(decoding: bytes[end...], as: UTF8.self).split(separator: " ")
            guard fields.count > 20, let parent = Int32(fields[2]), let group = Int32(fields[3]),
                let start = Int64(fields[20])
            else { return nil }
            (self.id, self.parent, self.group, self.start) = (id, parent, group, start)
        }

        /// `multiprocessing` starts this one on first use, for all later tasks too.
        var isShared: Bool {
            FoundProcess(id)?.arguments.last?.hasPrefix("from multiprocessing.resource_tracker ") == true
        }

        /// `multiprocessing` keeps this one too, and lets it fork the children of all later tasks.
        func isForkServer(of executor: Int32) -> Bool {
            guard parent == executor, let arguments = FoundProcess(id)?.arguments else { return false }
            let code = "from multiprocessing.forkserver "
            return arguments.contains { $0.hasPrefix(code) || $0.hasPrefix("import sys; " + code) }
        }
    }

    /// The worker gives each executor another value, which its descendants inherit.
    private static let markVariable = "ISTHMUS_EXECUTOR_LIFE"

    /// It stays open, because opening it costs more than reading it. Safe: the path is a literal.
    private static let loadFile = unsafe open("/proc/loadavg", O_RDONLY | O_CLOEXEC)

    /// The id of the machine's newest process; 0 if that is unknown.
    static func newest() -> Int32 {
        // No array and no string, whose code has left the processor's caches after each long task.
        // Safe: only the bytes that were read are used.
        unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 128) { line in
            let count = unsafe pread(loadFile, line.baseAddress, line.count, 0)
            var id: Int32 = 0
            for index in 0..<max(0, count - 1) {
                let digit = unsafe line[index] &- UInt8(ascii: "0")
                id = digit < 10 ? id &* 10 &+ Int32(digit) : 0
            }
            return id
        }
    }

    /// - Parameter older: `newest` from before the attempt. Start times have steps of 10 ms, and this tells
    ///   apart the processes of the step in which the attempt began.
    static func end(since began: Instant, after older: Int32) {
        let own = getpid()
        // Otherwise no worker has started this process, and its group may have strangers.
        guard getpgrp() == own, let mark = Orphans.value(of: markVariable, in: own) else { return }
        let first = tick(of: began)
        func isNew(_ process: Process) -> Bool {
            guard process.start == first else { return process.start > first }
            return !(0..<ExecutorLimits.processesPerTickMax).contains(older - process.id)
        }
        func isOurs(_ process: Process) -> Bool {
            process.group == own || Orphans.value(of: markVariable, in: process.id) == mark
        }
        var killed: Set<Int32> = [own]
        for _ in 0..<ExecutorLimits.killRoundsMax {
            let found = ids().compactMap(Process.init).filter { process in
                guard isNew(process), !killed.contains(process.id) else { return false }
                if killed.contains(process.parent) { return !process.isShared }
                if Process(process.parent)?.isForkServer(of: own) == true { return true }
                // An orphan.
                return isOurs(process) && Process(process.parent).map(isOurs) != true
            }
            if found.isEmpty { return }
            for process in found {
                Orphans.kill(process.id)
                killed.insert(process.id)
            }
        }
    }

    private static func ids() -> [Int32] {
        guard let folder = unsafe opendir("/proc") else { return [] }
        defer { unsafe closedir(folder) }
        var ids: [Int32] = []
        // Safe: each name is copied before the next entry is read.
        while let entry = unsafe readdir(folder) {
            let name = unsafe withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
                unsafe String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
            }
            if let id = Int32(name) { ids.append(id) }
        }
        return ids
    }

    private static func tick(of instant: Instant) -> Int64 {
        var time = timespec()
        unsafe clock_gettime(CLOCK_BOOTTIME, &time)
        let now = Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
        let step = 1_000_000_000 / Int64(sysconf(Int32(_SC_CLK_TCK)))
        return (now - (MonotonicClock.now - instant).nanoseconds) / step
    }
}
