// Reads the newest segment of a journal, and finds out how it ends. It changes nothing on the disk.

internal import TaskModel

final class JournalReader {
    enum Ending {
        /// After the last commit, or in a torn write.
        case intact
        /// Confirmed commits are lost. The text names the file and the offset.
        case damaged(String)
        /// No repair helps.
        case unreadable(String)
    }

    let files: JournalFiles
    /// Nil if there is no segment.
    let name: String?
    /// The commits that must be written again: all for a repair, otherwise those after the seal.
    private(set) var kept: [[UInt8]] = []

    private let disk: any JournalDisk
    private let keepsAll: Bool
    private var parser: SegmentParser?
    private var count = 0
    private var unsealedCount = 0
    private var chainAtSeal: UInt64

    init(_ disk: any JournalDisk, keepsAll: Bool) throws(StateError) {
        self.disk = disk
        self.keepsAll = keepsAll
        files = try JournalFiles(on: disk)
        name = files.segments.last.map(JournalFiles.segment)
        if let name {
            parser = SegmentParser(
                start: try disk.read(name, at: 0, count: SegmentHeader.recordsStart),
                size: try disk.size(of: name), bufferBytes: Limits.journalBufferBytes,
                checksum: journalChecksum)
        }
        chainAtSeal = parser?.chain ?? 0
    }

    /// The largest epoch of which there is a trace.
    var epoch: UInt64 { max(files.epochs.last ?? 0, parser?.header?.epoch ?? 0) }

    /// The records before this offset are a snapshot.
    var snapshotEnd: Int { parser?.header?.snapshotEnd ?? SegmentHeader.recordsStart }

    /// Whether the last process may have ended before the name of the segment was durable. Older segments are
    /// only removed after that, and the file of an epoch is only made after that.
    var isNameInDoubt: Bool { files.segments.count > 1 || epoch > files.epochs.last ?? 0 }

    /// Damage that has cost nothing.
    var warning: String? {
        guard let name, let offset = parser?.invalidCopy else { return nil }
        return "\(disk.path)/\(name) has an invalid header at offset \(offset); the other copy is used"
    }

    /// Reads about `budget` bytes of commits. Returns nil if there may be more.
    func read(budget: Int, into events: inout [StateEvent]) throws(StateError) -> Ending? {
        guard let name, var parser else {
            guard !files.epochs.isEmpty else { return .intact }
            return .damaged("\(disk.path)/segment-* is missing from offset 0 on; 0 commits are intact")
        }
        defer { self.parser = parser }
        let start = parser.offset
        while parser.offset - start < budget {
            let item = try parser.next { (offset, count) throws(StateError) in
                try disk.read(name, at: offset, count: count)
            }
            switch item {
            case .commit(let commit):
                let isSealed = parser.offset <= parser.header?.end ?? 0
                if isSealed { chainAtSeal = parser.chain } else { unsealedCount += 1 }
                if keepsAll || !isSealed { kept.append(commit) }
                count += 1
                events.append(.read(commit))
            case .end:
                return .intact
            case .fault(.version(let major)):
                return .unreadable(
                    "\(disk.path)/\(name) has format version \(major), and this program reads version "
                        + "\(SegmentHeader.major). Use the version of isthmus that wrote it, or a newer one")
            case .fault(.damage(let offset, let what)):
                let part = offset < parser.header?.snapshotEnd ?? 0 ? ", which are a part of a snapshot" : ""
                return .damaged(
                    "\(disk.path)/\(name) is damaged at offset \(offset): \(what); "
                        + "\(count) commits are intact\(part)")
            }
        }
        return nil
    }

    /// A writer that continues an intact segment; nil if there is none.
    func makeWriter(epoch: UInt64, fillBytes: Int) -> SegmentWriter? {
        guard let name, let parser, var header = parser.header else { return nil }
        header.epoch = epoch
        // The first write must go to the copy that may not be durable: the invalid one, or else the newer.
        if parser.invalidCopy != nil { header.serial += 1 }
        return SegmentWriter(
            name, on: disk, header: header, chain: chainAtSeal, queue: kept.suffix(unsealedCount),
            keptBytes: parser.offset, fillBytes: fillBytes)
    }
}
