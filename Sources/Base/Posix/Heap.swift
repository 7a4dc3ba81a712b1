internal import CPosix

/// The memory that `malloc` keeps after it was freed.
package enum Heap {
    /// Returns free pages to the system, including those between allocations in use. It takes milliseconds,
    /// and longer the more memory is returned.
    package static func trim() { cposix_trim_heap() }

    /// Lets `malloc` reuse freed blocks of up to this size, and keep twice as many free bytes, instead of
    /// returning them to the system at once.
    package static func reuseBlocks(upTo bytes: Int) { cposix_reuse_blocks(bytes) }
}

/// Memory for large values. The system provides each page when it is first written. With huge pages this
/// happens once per 2 MiB instead of 512 times; without them, it took longer than receiving the bytes.
package enum LargeMemory {
    /// The minimum size for huge pages: two of them. NumPy uses the same limit.
    package static let bytesMin = 4 << 20

    /// Requests huge pages for memory that is about to be filled. Has no effect below `bytesMin`.
    @unsafe package static func prepare(_ bytes: UnsafeMutableRawBufferPointer) {
        guard bytes.count >= bytesMin else { return }
        unsafe cposix_prefer_huge_pages(bytes.baseAddress, bytes.count)
    }

    package static func prepare(_ bytes: inout [UInt8]) {
        unsafe bytes.withUnsafeMutableBytes { unsafe prepare($0) }
    }

    package static func prepare(_ bytes: inout MutableRawSpan) {
        unsafe bytes.withUnsafeMutableBytes { unsafe prepare($0) }
    }

    /// Whether the system has room for so many bytes. Without it, `malloc` would reserve 64 MiB for another
    /// heap before it fails, and with them often the last memory of the process.
    package static func isAvailable(_ count: Int) -> Bool {
        guard count >= bytesMin else { return true }
        guard let pages = unsafe map(count) else { return false }
        unsafe unmap(UnsafeMutableRawBufferPointer(start: pages, count: count))
        return true
    }

    /// Allocates separate pages, which must be released with `unmap`; nil if there is no memory.
    @unsafe package static func map(_ count: Int) -> UnsafeMutableRawPointer? {
        unsafe cposix_map_memory(wholePages(count))
    }

    @unsafe package static func unmap(_ memory: UnsafeMutableRawBufferPointer) {
        unsafe cposix_unmap_memory(memory.baseAddress, wholePages(memory.count))
    }

    /// Rounds up to whole huge pages. The system then also aligns the start to a huge page.
    private static func wholePages(_ count: Int) -> Int {
        let page = 2 << 20
        return (count + page - 1) / page * page
    }
}
