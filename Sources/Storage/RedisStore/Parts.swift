// Commits are stored as a stream of bytes that is cut into *parts* of a bounded size:
//
//     stream    length (u64, little endian), commit, length, commit, …
//     part      term, line feed, a piece of the stream
//
// A part may hold many commits or a piece of one, but a length is never cut. If a leader dies in the middle
// of a commit, the next part has another term, and readers drop the unfinished commit.
// Parts have no checksums: Redis is trusted to return the bytes that it was given.

internal import NIOCore
internal import TaskModel

private let lengthBytes = 8
private let lineFeed: UInt8 = 10

/// Cuts commits into parts. It copies only when a part is asked for, so a large snapshot delays no renewal.
struct PartCutter {
    private let header: [UInt8]
    private var waiting = CircularBuffer<[UInt8]>()
    /// The bytes of the first waiting commit that are in parts.
    private var offset = 0
    /// The number of commits that are wholly in parts.
    private(set) var finished: UInt64 = 0

    init(term: String) { header = Array(term.utf8) + [lineFeed] }

    var isEmpty: Bool { waiting.isEmpty }
    var added: UInt64 { finished + UInt64(waiting.count) }

    mutating func add(_ commit: [UInt8]) { waiting.append(commit) }

    /// The next part, with about `room` bytes at most. It ends early when `finished` reaches `limit`.
    mutating func cut(limit: UInt64 = .max, room: Int) -> [UInt8] {
        var part = header
        let size = min(header.count + lengthBytes + room, Limits.redisPartBytes)
        while finished < limit, part.count + lengthBytes < size, let commit = waiting.first {
            if offset == 0 {
                for byte in 0..<lengthBytes {
                    part.append(UInt8(truncatingIfNeeded: commit.count >> (8 * byte)))
                }
            }
            let end = min(commit.count, offset + size - part.count)
            part.append(contentsOf: commit[offset..<end])
            offset = end
            guard end == commit.count else { break }
            waiting.removeFirst()
            offset = 0
            finished += 1
        }
        return part
    }
}

/// Joins parts to commits.
struct PartJoiner {
    /// The term of the last part.
    private(set) var term = ""
    private var commit: [UInt8] = []
    private var missing = 0

    /// Adds the commits that end in this part to `commits`. False if the part is malformed.
    mutating func join(_ part: [UInt8], into commits: inout [[UInt8]]) -> Bool {
        guard let headerEnd = part.firstIndex(of: lineFeed), headerEnd > 0 else { return false }
        let author = String(decoding: part[..<headerEnd], as: UTF8.self)
        if author != term { (term, commit, missing) = (author, [], 0) }
        var position = headerEnd + 1
        while position < part.count {
            if missing == 0 {
                guard part.count - position >= lengthBytes else { return false }
                for byte in 0..<lengthBytes { missing |= Int(part[position + byte]) &<< (8 * byte) }
                guard missing > 0 else { return false }
                position += lengthBytes
            }
            let count = min(missing, part.count - position)
            commit.append(contentsOf: part[position..<position + count])
            position += count
            missing -= count
            if missing == 0 {
                commits.append(commit)
                commit = []
            }
        }
        return true
    }
}
