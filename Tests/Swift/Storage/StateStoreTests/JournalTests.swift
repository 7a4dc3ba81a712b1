import Foundation
import Posix
import StateStore
import TaskModel
import TestTraits
import Testing

/// The journal on real files: its directory, its lock and its size.
@Suite(.exclusive) struct JournalTests {
    let fixture = JournalFixture()

    @Test func theDirectoryIsPrivate() throws {
        try Follower.leader(fixture).store.close()
        for name in try fixture.names + ["."] {
            let mode = try FileManager.default.attributesOfItem(atPath: fixture.path(name))[.posixPermissions]
            #expect(mode as? Int == (name == "." ? 0o700 : 0o600))
        }
    }

    @Test func aDirectoryThatOthersCanChangeIsRefused() throws {
        try Follower.leader(fixture).store.close()
        try FileManager.default.setAttributes([.posixPermissions: 0o777], ofItemAtPath: fixture.directory)
        let error = #expect(throws: StateError.self) { try fixture.open() }
        #expect(error?.description.contains("\(fixture.directory), which other users can change") == true)
    }

    /// Not even root can create a directory there.
    @Test func aDirectoryThatCannotBeWrittenIsNamed() {
        let error = #expect(throws: StateError.self) { try JournalStore(directory: "/proc/isthmus") }
        #expect(error?.description.contains("/proc/isthmus") == true)
    }

    @Test func aStandbyNamesTheHolderOfTheLockAndCanBeClosed() throws {
        let leader = try Follower.leader(fixture)
        let standby = try Follower(fixture)
        try standby.wait("the message") { $0.trouble != nil }
        let holder = ownProcessID()
        #expect(
            standby.trouble == "\(fixture.directory) is locked by process \(holder); waiting to take over "
                + "(on Kubernetes, a Deployment needs the strategy Recreate)")
        standby.store.close()
        try leader.write(commits(0..<1))
    }

    @Test func aChildDoesNotInheritTheLock() throws {
        let leader = try Follower.leader(fixture)
        defer { leader.store.close() }
        let files = FileManager.default
        let descriptors = try files.contentsOfDirectory(atPath: "/proc/self/fd").filter {
            (try? files.destinationOfSymbolicLink(atPath: "/proc/self/fd/\($0)"))?.contains("isthmus-journal")
                == true
        }
        #expect(!descriptors.isEmpty)
        #expect(descriptors.allSatisfy { fcntl(Int32($0)!, F_GETFD) & FD_CLOEXEC != 0 })
    }

    @Test func aSnapshotCatchesUpWithCommitsThatAreLargerThanAGroup() throws {
        var options = JournalOptions()
        options.groupBytes = 100
        let disk = FolderDisk(try Folder(path: fixture.directory))
        let journal = Journal(disk: disk, salt: 1, options: options)
        defer { journal.close() }
        while !journal.leads { try #require(journal.step() != .failed) }
        journal.replace(with: commits(0..<5, bytes: 1_000))
        for commit in commits(5..<15, bytes: 1_000) {
            journal.append(commit)
            _ = journal.step()
        }
        #expect(try !fixture.names.contains("draft"))
    }

    @Test func snapshotsBoundTheSize() throws {
        let leader = try Follower.leader(fixture)
        for _ in 0..<100 {
            try leader.write(commits(0..<10, bytes: 100))
            if leader.store.wantsSnapshot { leader.store.replace(with: commits(0..<3)) }
        }
        leader.store.close()
        #expect(try fixture.names.map { try fixture.read($0).count }.reduce(0, +) < 16 << 10)
    }

    /// The limit is that of the process, which is one reason why tests run one after the other.
    @Test func commitsWaitForRoom() throws {
        let leader = try Follower.leader(fixture)
        try leader.write(commits(0..<2))
        let large = commits(2..<3, bytes: 1 << 20)
        try withFileSizeLimit(512 << 10) {
            leader.append(large + commits(3..<5))
            try leader.wait("the trouble") { $0.trouble != nil }
        }
        #expect(leader.written == 2)
        #expect(leader.trouble?.contains("cannot write \(fixture.path("segment-1"))") == true)
        try leader.wait("the end of the trouble") { $0.written == 5 && $0.trouble == nil }
        leader.store.close()
        let isSame = try Follower.leader(fixture).state == commits(0..<2) + large + commits(3..<5)
        #expect(isSame)
    }

    private func withFileSizeLimit(_ bytes: Int, _ body: () throws -> Void) rethrows {
        let resource = __rlimit_resource_t(RLIMIT_FSIZE.rawValue)
        var old = rlimit()
        _ = unsafe getrlimit(resource, &old)
        var new = rlimit(rlim_cur: rlim_t(bytes), rlim_max: old.rlim_max)
        _ = unsafe setrlimit(resource, &new)
        defer { _ = unsafe setrlimit(resource, &old) }
        try body()
    }
}

extension JournalFixture {
    var names: [String] {
        get throws { try FileManager.default.contentsOfDirectory(atPath: directory).sorted() }
    }

    func path(_ name: String) -> String { "\(directory)/\(name)" }

    func read(_ name: String) throws -> [UInt8] {
        Array(try Data(contentsOf: URL(fileURLWithPath: path(name))))
    }

    func write(_ name: String, _ bytes: [UInt8]) throws {
        try Data(bytes).write(to: URL(fileURLWithPath: path(name)))
    }
}
