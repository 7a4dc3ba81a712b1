// Maps a session and a sequence number to the row of the task, in O(1).
//
// The sequence numbers of a session are divided into pages of 256. The session's directory lists the pages
// from the oldest range in use to the newest. When all tasks of a page are gone, it is returned to a pool
// that all sessions share. So an old task that is never released only keeps its own page and four bytes per
// 256 newer tasks in memory, instead of ten million entries.

import TaskModel

/// A page, identified by its number. Its entries are rows of tasks.
enum SequencePage {}
typealias PageRow = Row<SequencePage>

/// The directory of one session.
struct SequenceDirectory {
    /// The number of the range that `pages[start]` covers.
    fileprivate(set) var firstRange: UInt64 = 0
    fileprivate(set) var start = 0
    fileprivate(set) var pages: [PageRow] = []

    /// The number of ranges, starting at `firstRange`.
    var count: Int { pages.count - start }
}

struct SequenceIndex: ~Copyable {
    static let pageSize = 256

    /// Page p uses `pageSize` entries from p * pageSize on. Each entry is a row or none.
    private var entries: [TaskRow] = []
    private var live: [UInt16] = []
    private var freePages: [PageRow] = []

    var pagesInUse: Int { live.count - freePages.count }

    func row(_ sequence: UInt64, in directory: borrowing SequenceDirectory) -> TaskRow {
        let range = sequence / UInt64(Self.pageSize)
        guard range >= directory.firstRange else { return .none }
        let position = range - directory.firstRange
        guard position < UInt64(directory.count) else { return .none }
        let page = directory.pages[directory.start + Int(position)]
        return page == .none ? .none : entries[entry(page, sequence)]
    }

    /// The first sequence number from this one on that may have a task. Ranges without a page are skipped.
    func firstInUse(from sequence: UInt64, in directory: borrowing SequenceDirectory) -> UInt64? {
        let size = UInt64(Self.pageSize)
        var range = max(sequence / size, directory.firstRange)
        while range - directory.firstRange < UInt64(directory.count) {
            if directory.pages[directory.start + Int(range - directory.firstRange)] != .none {
                return max(sequence, range * size)
            }
            range += 1
        }
        return nil
    }

    /// Sequence numbers must be inserted in increasing order.
    mutating func insert(_ row: TaskRow, at sequence: UInt64, in directory: inout SequenceDirectory) {
        let range = sequence / UInt64(Self.pageSize)
        if directory.count == 0 { directory.firstRange = range }
        precondition(range >= directory.firstRange, "sequences grow")
        while directory.firstRange + UInt64(directory.count) <= range { directory.pages.append(.none) }
        let position = directory.start + Int(range - directory.firstRange)
        if directory.pages[position] == .none { directory.pages[position] = takePage() }
        let page = directory.pages[position]
        precondition(entries[entry(page, sequence)] == .none, "a sequence is used once")
        entries[entry(page, sequence)] = row
        live[Int(page)] += 1
    }

    mutating func remove(_ sequence: UInt64, in directory: inout SequenceDirectory) {
        let range = sequence / UInt64(Self.pageSize)
        let position = directory.start + Int(range - directory.firstRange)
        let page = directory.pages[position]
        entries[entry(page, sequence)] = .none
        live[Int(page)] -= 1
        guard live[Int(page)] == 0 else { return }
        freePages.append(page)
        directory.pages[position] = .none
        while directory.start < directory.pages.count, directory.pages[directory.start] == .none {
            directory.start += 1
            directory.firstRange += 1
        }
        if directory.start == directory.pages.count || directory.start >= 1_024 {
            directory.pages.removeSubrange(0..<min(directory.start, directory.pages.count))
            directory.start = 0
        }
    }

    private func entry(_ page: PageRow, _ sequence: UInt64) -> Int {
        Int(page) * Self.pageSize + Int(sequence % UInt64(Self.pageSize))
    }

    private mutating func takePage() -> PageRow {
        if let page = freePages.popLast() { return page }
        let page = PageRow(live.count)
        live.append(0)
        for _ in 0..<Self.pageSize { entries.append(.none) }
        return page
    }
}
