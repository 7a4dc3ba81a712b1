// The journal of the next release. Each commit begins with an entry of a kind that this release does not
// know, and the segment gets the next minor version. The layouts are those of docs/internals/state-formats.md
// and Entries.swift. They are repeated here, so that a change of them fails the tests of upgrades.

import Foundation
import Posix
import StateStore
import TaskModel
import Wire

final class NextJournal: CommitStore {
    private static let optionalKind: UInt8 = 255
    private static let minorVersion: UInt32 = 1

    private let journal: JournalStore
    private let directory: String

    init(directory: String) throws {
        self.directory = directory
        journal = try JournalStore(directory: directory)
    }

    var durability: Durability { journal.durability }
    var lease: Interval? { journal.lease }
    var pollDescriptor: Int32? { journal.pollDescriptor }
    var wantsSnapshot: Bool { journal.wantsSnapshot }

    func next(now: Instant) -> StateEvent? { journal.next(now: now) }
    func append(_ commit: [UInt8]) { journal.append(Self.extended(commit)) }
    func replace(with snapshot: [[UInt8]]) { journal.replace(with: snapshot.map(Self.extended)) }

    /// The writer of this release knows only its own version, so the headers are changed when it is done.
    /// No other scheduler may wait for the lock then.
    func close() {
        journal.close()
        do {
            let names = try FileManager.default.contentsOfDirectory(atPath: directory)
            for name in names where name.hasPrefix("segment-") {
                try raiseVersion(of: "\(directory)/\(name)")
            }
        } catch {
            fatalError("cannot change the version of the journal: \(error)")
        }
    }

    /// The new entry has an attachment, which a reader must count to find those of later entries.
    private static func extended(_ commit: [UInt8]) -> [UInt8] {
        let end = commit[4..<8].reversed().reduce(0) { $0 << 8 | Int($1) }
        let note = Array("written by \(NextRelease.version)".utf8)
        var writer = ByteWriter()
        writer.raw(Array(commit[..<8]))
        writer.uint8(optionalKind)
        writer.uint16(1)
        writer.uint32(8)
        writer.uint64(0)
        writer.raw(Array(commit[8..<end]))
        writer.patch(UInt32(writer.count), at: 4)
        writer.uint64(UInt64(note.count))
        writer.raw(note + commit[end...])
        return writer.take()
    }

    private func raiseVersion(of segment: String) throws {
        let file = URL(filePath: segment)
        var bytes = [UInt8](try Data(contentsOf: file))
        for start in [0, 64] {
            var header = ByteWriter()
            header.raw(Array(bytes[start..<start + 56]))
            header.patch(Self.minorVersion, at: 12)
            var whole = header.take()
            header.uint64(whole.withSpan { checksum($0, seed: 0) })
            whole += header.take()
            bytes.replaceSubrange(start..<start + 64, with: whole)
        }
        try Data(bytes).write(to: file)
    }
}
