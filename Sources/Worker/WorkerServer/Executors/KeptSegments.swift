import Posix

/// The segments that one executor keeps, so that the worker can name them instead of passing them again.
///
/// A segment is kept from its second use on, because most are only used once. The references are weak: when
/// the worker has freed a segment, the executor is told to forget it.
struct KeptSegments {
    /// How a segment reaches the executor.
    enum Way {
        case passed
        /// Passed, and kept under this number. The caller must report the result with `sent`.
        case passedAndKept(UInt64)
        case named(UInt64)
    }

    private struct Seen {
        weak var segment: Segment?
    }

    private struct Entry {
        weak var segment: Segment?
        let number: UInt64
        /// False while the segment waits to be written to the socket.
        var isSent = false
        var lastUse: UInt64
    }

    /// Each takes a descriptor of the executor. This is enough for the buffers of a few tables.
    private static let keptMax = 32
    /// Segments that were used once have room of their own, so that they do not displace kept ones.
    private static let seenMax = 32

    private var seen: [Seen] = []
    private var kept: [Entry] = []
    private var uses: UInt64 = 0

    mutating func use(_ segment: Segment) -> Way {
        uses += 1
        if let index = kept.firstIndex(where: { $0.segment === segment }) {
            kept[index].lastUse = uses
            return kept[index].isSent ? .named(kept[index].number) : .passed
        }
        guard let index = seen.firstIndex(where: { $0.segment === segment }) else {
            if seen.count == Self.seenMax { seen.removeFirst() }
            seen.append(Seen(segment: segment))
            return .passed
        }
        // The one entry beyond the limit makes `takeObsolete` return the least recently used one.
        guard kept.count <= Self.keptMax else { return .passed }
        seen.remove(at: index)
        kept.append(Entry(segment: segment, number: uses, lastUse: uses))
        return .passedAndKept(uses)
    }

    /// Reports whether the executor got the segment itself, or only its bytes.
    mutating func sent(_ number: UInt64, asSegment: Bool) {
        guard let index = kept.firstIndex(where: { $0.number == number }) else { return }
        if asSegment { kept[index].isSent = true } else { kept.remove(at: index) }
    }

    var hasObsolete: Bool { obsolete != nil }

    /// Removes a segment that the executor has to forget, and returns its number.
    mutating func takeObsolete() -> UInt64? { obsolete.map { kept.remove(at: $0).number } }

    private var obsolete: Int? {
        if let freed = kept.firstIndex(where: { $0.isSent && $0.segment == nil }) { return freed }
        guard kept.count > Self.keptMax else { return nil }
        return kept.indices.filter { kept[$0].isSent }.min { kept[$0].lastUse < kept[$1].lastUse }
    }
}
