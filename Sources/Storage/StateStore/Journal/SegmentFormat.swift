// A segment is one file: two copies of a header, then records. Numbers are little-endian.
//
//     header   magic 8 │ major 4 │ minor 4 │ salt 8 │ snapshotEnd 8 │ epoch 8 │ serial 8 │ end 8 │ checksum 8
//     record   length 8 │ checksum 8 │ commit
//
// The checksum of a record has that of the record before it as its seed, and the first one has the salt. So
// a record is valid only at its own place in its own segment.
//
// Only the header is ever overwritten, one copy at a time. Its `end` is the *seal*: everything before it was
// durable when the header was written. An invalid record before the seal is damage. One after it is a write
// that a crash has torn.
//
// This file imports nothing, so that the fuzzer can compile it alone, with a checksum that it can satisfy.

/// The checksum of bytes, with a seed.
typealias JournalChecksum = ([UInt8], UInt64) -> UInt64

/// Every version keeps the size of the header, and the places of magic, version and checksum.
struct SegmentHeader: Equatable {
    static let bytes = 64
    static let recordsStart = 2 * bytes
    static let magic = Array("ISTHMUSJ".utf8).word(at: 0)
    /// Grows with a change that older readers would misread. They ignore the minor version.
    static let major: UInt64 = 1

    var salt: UInt64
    /// The records before this offset are a snapshot.
    var snapshotEnd: Int
    var epoch: UInt64
    /// Counts the writes of the header. Even ones go to the first copy.
    var serial: UInt64 = 0
    var end = recordsStart

    var offset: Int { Int(serial & 1) * Self.bytes }

    func encoded(_ checksum: JournalChecksum) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Self.bytes)
        for word in [Self.magic, Self.major, salt, UInt64(snapshotEnd), epoch, serial, UInt64(end)] {
            bytes.append(word: word)
        }
        bytes.append(word: checksum(bytes, 0))
        return bytes
    }
}

/// Why a segment cannot be read any further.
enum SegmentFault: Equatable {
    case version(UInt64)
    case damage(offset: Int, what: String)
}

/// Reads the commits of a segment in order. It never allocates more than the file holds.
struct SegmentParser {
    static let recordHeaderBytes = 16

    enum Item: Equatable {
        case commit([UInt8])
        /// No valid record follows, and none is missing before the seal.
        case end
        case fault(SegmentFault)
    }

    /// The newer valid copy.
    private(set) var header: SegmentHeader?
    /// The offset of an invalid copy of the header.
    private(set) var invalidCopy: Int?
    /// The end of the last valid record, and its checksum.
    private(set) var offset = SegmentHeader.recordsStart
    private(set) var chain: UInt64 = 0

    private let size: Int
    private let bufferBytes: Int
    private let checksum: JournalChecksum
    private var headerFault: SegmentFault?
    private var buffer: [UInt8] = []
    private var bufferOffset = 0

    /// `start` is the beginning of a file of `size` bytes, with both headers if it has them.
    init(start: [UInt8], size: Int, bufferBytes: Int, checksum: @escaping JournalChecksum) {
        self.size = size
        self.bufferBytes = bufferBytes
        self.checksum = checksum
        for place in [0, SegmentHeader.bytes] {
            guard let copy = decodeHeader(start, at: place) else {
                invalidCopy = invalidCopy ?? place
                continue
            }
            if copy.serial >= header?.serial ?? 0 { header = copy }
        }
        chain = header?.salt ?? 0
        if start.count < SegmentHeader.recordsStart {
            headerFault = headerFault ?? .damage(offset: start.count, what: "the file ends in its header")
        }
    }

    private mutating func decodeHeader(_ start: [UInt8], at place: Int) -> SegmentHeader? {
        guard place + SegmentHeader.bytes <= start.count else { return nil }
        let words = stride(from: place, to: place + SegmentHeader.bytes, by: 8).map(start.word(at:))
        let summed = Array(start[place..<place + SegmentHeader.bytes - 8])
        guard words[0] == SegmentHeader.magic, words[7] == checksum(summed, 0) else { return nil }
        let major = words[1] & 0xffff_ffff
        guard major == SegmentHeader.major else {
            headerFault = .version(major)
            return nil
        }
        // Numbers that no writer reaches would overflow in later sums.
        guard words[3...6].allSatisfy({ $0 < 1 << 62 }) else { return nil }
        let header = SegmentHeader(
            salt: words[2], snapshotEnd: Int(words[3]), epoch: words[4], serial: words[5], end: Int(words[6]))
        return header.offset == place && header.end >= SegmentHeader.recordsStart ? header : nil
    }

    /// The next item. `read` takes an offset and a count. If it throws, the call can be repeated.
    mutating func next<Failure>(_ read: (Int, Int) throws(Failure) -> [UInt8]) throws(Failure) -> Item {
        if let headerFault { return .fault(headerFault) }
        guard let header else { return .fault(.damage(offset: 0, what: "both headers are invalid")) }
        func invalid(_ what: String, at offset: Int) -> Item {
            offset < max(header.end, header.snapshotEnd) ? .fault(.damage(offset: offset, what: what)) : .end
        }
        let start = offset + Self.recordHeaderBytes
        guard let prefix = try bytes(at: offset, count: Self.recordHeaderBytes, read) else {
            return invalid("the file ends after \(size) of \(header.end) bytes", at: offset)
        }
        let (length, sum) = (prefix.word(at: 0), prefix.word(at: 8))
        guard length > 0 else { return invalid("a record is empty", at: offset) }
        guard length <= size, let commit = try bytes(at: start, count: Int(length), read) else {
            return invalid("a record of \(length) bytes exceeds the file of \(size) bytes", at: offset)
        }
        guard checksum(commit, chain) == sum else {
            return invalid("a record has a wrong checksum", at: offset)
        }
        guard offset >= header.end || start + commit.count <= header.end else {
            return invalid("a record crosses the seal", at: offset)
        }
        offset = start + commit.count
        chain = sum
        return .commit(commit)
    }

    /// Nil if the file ends before them.
    private mutating func bytes<Failure>(
        at start: Int, count: Int, _ read: (Int, Int) throws(Failure) -> [UInt8]
    ) throws(Failure) -> [UInt8]? {
        guard start + count <= size else { return nil }
        if count > bufferBytes {
            let bytes = try read(start, count)
            return bytes.count == count ? bytes : nil
        }
        if start < bufferOffset || start + count > bufferOffset + buffer.count {
            buffer = try read(start, min(bufferBytes, size - start))
            bufferOffset = start
            guard count <= buffer.count else { return nil }
        }
        return Array(buffer[(start - bufferOffset)..<(start - bufferOffset + count)])
    }
}

extension [UInt8] {
    func word(at offset: Int) -> UInt64 {
        var word: UInt64 = 0
        var index = offset + 8
        while index > offset {
            index -= 1
            word = word << 8 | UInt64(self[index])
        }
        return word
    }

    mutating func append(word: UInt64) {
        var shift: UInt64 = 0
        while shift < 64 {
            append(UInt8(truncatingIfNeeded: word &>> shift))
            shift += 8
        }
    }
}
