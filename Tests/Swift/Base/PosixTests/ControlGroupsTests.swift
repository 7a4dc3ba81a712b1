import Foundation
import Posix
import TestTraits
import Testing

/// The files are those that the kernel shows on a host and in containers.
@Suite(.exclusive) struct ControlGroupsTests {
    private static let unified = "30 25 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw\n"

    private func limits(_ groups: String, _ mounts: String, _ files: [String: String]) throws -> [Int?] {
        let root = FileManager.default.temporaryDirectory.appending(path: "isthmus-\(UUID())")
        defer { try? FileManager.default.removeItem(at: root) }
        let all = [("proc/self/cgroup", groups), ("proc/self/mountinfo", mounts)]
        for (path, text) in all + files.map({ ("sys/fs/cgroup/" + $0.key, $0.value + "\n") }) {
            let file = root.appending(path: path)
            try FileManager.default.createDirectory(
                at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
            try Data(text.utf8).write(to: file)
        }
        let found = ControlGroups(root: root.path)
        return [found.cpus, found.memoryBytes]
    }

    @Test(arguments: [("100000 100000", 1), ("1000 100000", 1), ("250000 100000", 3), ("max 100000", nil)])
    func aQuotaIsRoundedUp(_ text: String, cpus: Int?) throws {
        #expect(try limits("0::/\n", Self.unified, ["cpu.max": text, "memory.max": "max"]) == [cpus, nil])
    }

    @Test func theSmallestLimitAboveAGroupCounts() throws {
        let files = [
            "pod/cpu.max": "200000 100000", "pod/box/cpu.max": "800000 100000",
            "pod/box/job/cpu.max": "max 100000", "other/cpu.max": "100000 100000",
            "pod/memory.max": "4096", "pod/box/memory.max": "2048", "pod/box/job/memory.max": "max",
        ]
        #expect(try limits("0::/pod/box/job\n", Self.unified, files) == [2, 2_048])
    }

    @Test func versionOneIsFoundWhereItIsMounted() throws {
        let groups = "5:cpuset:/\n4:memory:/a\\x2db/job\n3:cpu,cpuacct:/a\\x2db/job\n"
        let mounts = """
            40 30 0:31 /a\\134x2db /sys/fs/cgroup/cpu,cpuacct ro master:9 - cgroup cgroup rw,cpu,cpuacct
            41 30 0:32 /a\\134x2db /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory
            """
        let files = [
            "cpu,cpuacct/cpu.cfs_quota_us": "-1", "cpu,cpuacct/cpu.cfs_period_us": "100000",
            "cpu,cpuacct/job/cpu.cfs_quota_us": "150000", "cpu,cpuacct/job/cpu.cfs_period_us": "50000",
            "memory/memory.limit_in_bytes": "9223372036854771712", "memory/job/memory.limit_in_bytes": "1024",
        ]
        #expect(try limits(groups, mounts, files) == [3, 1_024])
    }

    @Test func theMountMayFollowManyOthers() throws {
        let others = String(repeating: "21 1 8:1 / /data rw - ext4 /dev/sda1 rw\n", count: 1_000)
        #expect(try limits("0::/\n", others + Self.unified, ["cpu.max": "100000 100000"]) == [1, nil])
    }

    @Test func withoutControlGroupsThereIsNoLimit() throws {
        #expect(try limits("", "", [:]) == [nil, nil])
    }
}
