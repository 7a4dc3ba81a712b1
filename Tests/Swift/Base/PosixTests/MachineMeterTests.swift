import Foundation
import Posix
import TestTraits
import Testing

/// A machine with 1,024,000 bytes, of which 40% are used, and four cpus, of which three are allowed.
@Suite(.exclusive) final class MachineMeterTests {
    private let root = FileManager.default.temporaryDirectory.appending(path: "isthmus-\(UUID())")

    deinit { try? FileManager.default.removeItem(at: root) }

    private func meter(groups: String = "0::/pod/box", _ files: [String: String]) throws -> MachineMeter {
        let machine = [
            "self/cgroup": groups, "self/status": "Cpus_allowed:\tb\nCpus_allowed_list:\t0-1,3",
            "self/mountinfo": "1 0 0:1 / /two rw - cgroup2 cgroup2 rw\n"
                + ["memory", "cpu", "cpuacct"].map { "2 0 0:2 / /\($0) rw - cgroup cgroup rw,\($0)\n" }
                .joined(),
            "meminfo": "MemTotal:  1000 kB\nMemFree:  10 kB\nMemAvailable:  600 kB",
            "stat": ["", "0", "1", "2", "3"].map { "cpu\($0) 100 0 100 900 900 0 0 0 50 0\n" }.joined(),
            "loadavg": "1.25 0.50 0.25 1/80 112",
            "net/dev": "Inter-|\n face |\n lo: 9 0 0 0 0 0 0 0 9 0\n eth0:700 1 0 0 0 0 0 0 300 1",
        ]
        for (path, text) in machine.map({ ("proc/" + $0, $1) }) + files.map({ ($0, $1) }) {
            let folder = root.appending(path: path).deletingLastPathComponent()
            try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
            try Data((text + "\n").utf8).write(to: root.appending(path: path))
        }
        return MachineMeter(root: root.path)
    }

    @Test func withoutLimitsTheMachineCounts() throws {
        let meter = try meter(["two/pod/memory.max": "max", "two/pod/cpu.max": "max 100000"])
        #expect((meter.memory.usedBytes, meter.memory.totalBytes) == (409_600, 1_024_000))
        #expect(meter.cpu == (3, 6))
        #expect(meter.load == 1.25)
        #expect(meter.network == (700, 300))
    }

    @Test func theGroupWithTheLeastLeftCountsWithoutItsPageCache() throws {
        let meter = try meter([
            "two/pod/memory.max": "9000", "two/pod/memory.current": "9000",
            "two/pod/memory.stat": "file 4000\nshmem 1000\ninactive_file 2000\nactive_file 1000",
            "two/pod/box/memory.max": "5000", "two/pod/box/memory.current": "100",
            "two/pod/box/cpu.max": "50000 100000", "two/pod/box/cpu.stat": "usage_usec 2000000",
        ])
        #expect((meter.memory.usedBytes, meter.memory.totalBytes) == (6_000, 9_000))
        #expect(meter.cpu == (0.5, 2))
    }

    @Test func versionOneHasOtherFiles() throws {
        let files = [
            "memory/memory.limit_in_bytes": "9223372036854771712", "memory/memory.usage_in_bytes": "7",
            "memory/box/memory.limit_in_bytes": "9000", "memory/box/memory.usage_in_bytes": "8000",
            "memory/box/memory.stat": "inactive_file 1\ntotal_inactive_file 3000",
            "cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100000",
            "cpu/box/cpu.cfs_quota_us": "150000", "cpu/box/cpu.cfs_period_us": "100000",
            "cpuacct/box/cpuacct.usage": "4000000000",
        ]
        let meter = try meter(groups: "3:memory:/box\n2:cpuacct:/box\n1:cpu:/box", files)
        #expect((meter.memory.usedBytes, meter.memory.totalBytes) == (5_000, 9_000))
        #expect(meter.cpu == (1.5, 4))
    }

    @Test func missingFilesMeanNoUse() {
        let meter = MachineMeter(root: root.path)
        #expect(meter.memory.usedBytes == 0)
        #expect(meter.cpu == (0, 0))
    }
}
