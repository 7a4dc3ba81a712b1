import Foundation
import Posix
import StateStore
import TaskModel
import TestTraits
import Testing

/// A small journal with a snapshot of two commits and three commits after it, damaged in every way.
@Suite(.exclusive) struct JournalDamageTests {
    static let headerBytes = 64
    static let recordHeaderBytes = 16
    let fixture = JournalFixture()
    let segment = "segment-2"
    let all = commits(0..<5)
    /// The file after a regular close, and as a crash of the process leaves it, without most of its zeros.
    let closed: [UInt8]
    let crashed: [UInt8]

    init() throws {
        let first = try Follower.leader(fixture)
        first.store.replace(with: Array(all[..<2]))
        first.store.close()
        let second = try Follower.leader(fixture)
        for commit in all[2...] { try second.write([commit]) }
        let open = try fixture.read(segment)
        second.store.close()
        closed = try fixture.read(segment)
        crashed = Array(open.prefix(closed.count + 8))
    }

    /// The offset of each record, and the end of the last.
    var offsets: [Int] {
        all.reduce(into: [2 * Self.headerBytes]) { $0.append($0.last! + Self.recordHeaderBytes + $1.count) }
    }

    func open(with bytes: [UInt8]? = nil) throws -> Follower {
        if let bytes { try fixture.write(segment, bytes) }
        let follower = try Follower(fixture)
        try follower.wait("the lead or a failure") { $0.epoch != nil || $0.failure != nil }
        follower.store.close()
        return follower
    }

    func expectRefusal(of bytes: [UInt8], damagedAt place: Int) throws {
        let intact = offsets.lastIndex { $0 <= place }
        let offset = intact.map { offsets[$0] } ?? place
        let reader = try open(with: bytes)
        let failure = try #require(reader.failure, "damage at \(place)")
        #expect(failure.contains("\(fixture.path(segment)) is damaged at offset \(offset): "))
        #expect(failure.contains("; \(intact ?? 0) commits are intact") && failure.contains("--state-repair"))
        #expect(reader.state == Array(all.prefix(intact ?? 0)))
        #expect(try fixture.read(segment) == bytes)
    }

    @Test(arguments: [false, true])
    func eachFlippedByteIsNamed(afterCrash: Bool) throws {
        for place in closed.indices {
            var bytes = afterCrash ? crashed : closed
            bytes[place] ^= 1 << (place % 8)
            guard place < offsets[0] else {
                try expectRefusal(of: bytes, damagedAt: place)
                continue
            }
            let reader = try open(with: bytes)
            let copy = place - place % Self.headerBytes
            #expect(reader.epoch != nil && reader.state == all)
            #expect(
                reader.troubles.first?.contains("\(segment) has an invalid header at offset \(copy)") == true)
        }
    }

    /// One write at the wrong place can hit the second header and the first commit.
    @Test(arguments: [1, 2]) func damageToAHeaderDoesNotHideTheLossOfTheLastCommits(groups: Int) throws {
        let other = JournalFixture()
        let disk = FolderDisk(try Folder(path: other.directory))
        let journal = Journal(disk: disk, salt: 1)
        while journal.step() == .busy {}
        for commit in all.prefix(groups) {
            journal.append(commit)
            while journal.step() == .busy {}
        }
        journal.settle()
        let settled = try other.read("segment-1")
        for header in [0, Self.headerBytes] {
            var bytes = settled
            bytes[header + 60] ^= 1
            bytes[offsets[groups - 1] + 8] ^= 1
            try other.write("segment-1", bytes)
            let reader = try Follower(other)
            try reader.wait("the lead or a failure") { $0.epoch != nil || $0.failure != nil }
            reader.store.close()
            #expect(reader.failure?.contains("is damaged at offset \(offsets[groups - 1])") == true)
        }
    }

    @Test func eachCutIsNamed() throws {
        for length in closed.indices { try expectRefusal(of: Array(closed[..<length]), damagedAt: length) }
    }

    @Test func aRecordIsOnlyValidAtItsOwnPlace() throws {
        let records = all.indices.map { offsets[$0]..<offsets[$0 + 1] }
        for place in records {
            for other in records where other != place {
                var bytes = closed
                bytes.replaceSubrange(place, with: closed[other])
                try expectRefusal(of: bytes, damagedAt: place.lowerBound)
            }
        }
    }

    @Test func aTornRecordAfterTheSealIsDroppedSilently() throws {
        try fixture.write(segment, closed)
        let leader = try Follower.leader(fixture)
        try leader.write(commits(5..<6))
        leader.store.close()
        let record = try fixture.read(segment)[closed.count...]
        for length in 0...record.count {
            let reader = try open(with: closed + record.prefix(length))
            #expect(reader.epoch != nil && reader.troubles == [])
            #expect(reader.state == commits(0..<(length == record.count ? 6 : 5)))
        }
    }

    @Test func aRepairKeepsTheIntactCommitsAndACopy() throws {
        var bytes = closed
        bytes[offsets[3] + 20] ^= 1
        fixture.options.repairs = true
        let repairer = try open(with: bytes)
        #expect(repairer.state == commits(0..<3) && repairer.epoch == Epoch(3))
        #expect(repairer.troubles.first?.contains(fixture.path("damaged-3")) == true)
        #expect(try fixture.read("damaged-3") == bytes)
        fixture.options.repairs = false
        let reader = try open()
        #expect(reader.state == commits(0..<3) && reader.epoch == Epoch(4) && reader.troubles == [])
    }

    @Test func aMissingSegmentIsNoEmptyState() throws {
        removeFile(fixture.path(segment))
        #expect(try open().failure?.contains("\(fixture.path("segment-*")) is missing") == true)
        fixture.options.repairs = true
        #expect(try open().epoch == Epoch(3))
    }

    @Test func theEpochGrowsWithoutItsFile() throws {
        removeFile(fixture.path("epoch-2"))
        #expect(try open().epoch == Epoch(3))
    }

    @Test func aNewerMajorVersionIsRefusedAndNotRepaired() throws {
        fixture.options.repairs = true
        let bytes = version(major: 2, minor: 0)
        let reader = try open(with: bytes)
        #expect(reader.failure?.contains("\(fixture.path(segment)) has format version 2") == true)
        #expect(try fixture.read(segment) == bytes && reader.state == [])
    }

    @Test func aNewerMinorVersionIsRead() throws {
        let reader = try open(with: version(major: 1, minor: 7))
        #expect(reader.state == all && reader.troubles == [])
    }

    private func version(major: UInt8, minor: UInt8) -> [UInt8] {
        var bytes = closed
        for start in [0, Self.headerBytes] {
            (bytes[start + 8], bytes[start + 12]) = (major, minor)
            let sum = Array(bytes[start..<start + 56]).withSpan { checksum($0, seed: 0) }
            for index in 0..<8 { bytes[start + 56 + index] = UInt8(truncatingIfNeeded: sum >> (8 * index)) }
        }
        return bytes
    }
}
