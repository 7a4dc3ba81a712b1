// Appends commits to a segment in groups: write the records, fdatasync, write the seal. The seal becomes
// durable with the next fdatasync, so at most one copy of the header is ever in flight.
//
// After a failed fdatasync, Linux may mark the pages as clean without having written them (Rebello et al.,
// "Can Applications Recover from fsync Failures?", 2020). So commits stay in the queue until they are
// durable, and after any error everything since the last success is written again.

internal import Posix
internal import TaskModel

func journalChecksum(_ bytes: [UInt8], seed: UInt64) -> UInt64 { bytes.withSpan { checksum($0, seed: seed) } }

final class SegmentWriter {
    var name: String
    /// Its `end` is the end of the durable records.
    private(set) var header: SegmentHeader
    /// Whether the last seal is durable in both copies of the header.
    private(set) var isSettled = false

    private let disk: any JournalDisk
    private let fillBytes: Int
    private var chain: UInt64
    private var queue: [[UInt8]]
    private var queueStart = 0
    /// The file is never cut below this length.
    private let keptBytes: Int
    /// The length of the file, with the zeros after the records.
    private var filled = 0
    private var isInDoubt = true

    /// Continues a segment at its seal, where the checksum is `chain`. `queue` may begin with commits that
    /// are in the file already, up to `keptBytes`. They may have been confirmed and they may exist only in
    /// the page cache, so they are written again in place.
    init(
        _ name: String, on disk: any JournalDisk, header: SegmentHeader, chain: UInt64, queue: [[UInt8]],
        keptBytes: Int = 0, fillBytes: Int
    ) {
        self.name = name
        self.disk = disk
        self.header = header
        self.chain = chain
        self.queue = queue
        self.keptBytes = keptBytes
        self.fillBytes = fillBytes
    }

    /// The number of commits that are not durable yet.
    var queued: Int { queue.count - queueStart }

    func append(_ commit: [UInt8]) { queue.append(commit) }

    /// Makes commits from the queue durable, until they have `budget` bytes.
    func flush(budget: Int) throws(StateError) {
        if isInDoubt {
            filled = max(header.end, keptBytes)
            try disk.truncate(name, to: filled)
            try writeHeader()
        }
        isInDoubt = true
        let group = try writeGroup(budget: budget)
        if group.count > 0 { fill(after: group.end) }
        try disk.sync(name)
        dequeue(group.count)
        chain = group.chain
        header.end = group.end
        header.serial += 1
        isSettled = false
        // The group is durable without its seal. The next flush writes it again, and reports the error.
        isInDoubt = (try? writeHeader()) == nil
    }

    /// Makes the last seal durable in both copies of the header. With only one, damage that hits this copy
    /// and the last commits would pass for a torn write.
    func settle() throws(StateError) {
        let wasInDoubt = isInDoubt
        try syncHeader()
        header.serial += 1
        isInDoubt = true
        try syncHeader()
        isInDoubt = wasInDoubt
        isSettled = true
    }

    /// Leaves the file without zeros at its end, and with a durable seal in both copies of the header.
    func finish() throws(StateError) {
        isInDoubt = true
        try flush(budget: 0)
        try syncHeader()
        isSettled = true
    }

    private func syncHeader() throws(StateError) {
        if isInDoubt { try writeHeader() }
        let wasInDoubt = isInDoubt
        isInDoubt = true
        try disk.sync(name)
        isInDoubt = wasInDoubt
    }

    private func writeHeader() throws(StateError) {
        try disk.write(name, header.encoded(journalChecksum), at: header.offset)
    }

    private func writeGroup(budget: Int) throws(StateError) -> (count: Int, end: Int, chain: UInt64) {
        var (count, end, chain) = (0, header.end, chain)
        var buffer: [UInt8] = []
        while count < queued, end + buffer.count - header.end < budget {
            let commit = queue[queueStart + count]
            count += 1
            chain = journalChecksum(commit, seed: chain)
            buffer.append(word: UInt64(commit.count))
            buffer.append(word: chain)
            let isLarge = commit.count > Limits.journalBufferBytes
            if !isLarge { buffer += commit }
            guard isLarge || buffer.count >= Limits.journalBufferBytes else { continue }
            try disk.write(name, buffer, at: end)
            end += buffer.count
            buffer.removeAll(keepingCapacity: true)
            if isLarge {
                try disk.write(name, commit, at: end)
                end += commit.count
            }
        }
        if !buffer.isEmpty { try disk.write(name, buffer, at: end) }
        return (count, end + buffer.count, chain)
    }

    /// Ahead of large groups, zeros would double the bytes to write and save little.
    private func fill(after end: Int) {
        guard end > filled else { return }
        filled = end
        guard end - header.end < fillBytes / 8 else { return }
        // The zeros only save time, so commits go on if there is no room for them.
        try? disk.write(name, [UInt8](repeating: 0, count: fillBytes), at: end)
        filled += fillBytes
    }

    private func dequeue(_ count: Int) {
        for index in queueStart..<queueStart + count { queue[index] = [] }
        queueStart += count
        guard queueStart >= queued else { return }
        queue.removeFirst(queueStart)
        queueStart = 0
    }
}
