/// Reads what the machine uses, or the container if the control groups of this process have limits. A file
/// that cannot be read counts as 0.
package struct MachineMeter {
    package struct Memory: Hashable, Sendable {
        /// Without the page cache, which the kernel drops when the memory is needed.
        package let usedBytes: UInt64
        package let totalBytes: UInt64

        init(used: UInt64, of total: UInt64) { (usedBytes, totalBytes) = (min(used, total), total) }
    }

    private let root: String
    private let memoryGroups, cpuGroups, accountingGroups: [String]
    /// The names in /proc/stat of the cpus that this process may use.
    private let allowedCpus: Set<String>

    /// - Parameter root: the folder that contains `proc` and `sys`.
    package init(root: String = "") {
        self.root = root
        let groups = ControlGroups(root: root)
        memoryGroups = groups.folders(of: "memory").map { root + $0 }
        cpuGroups = groups.folders(of: "cpu").map { root + $0 }
        accountingGroups = groups.folders(of: "cpuacct").map { root + $0 }
        let list = KernelFile(root + "/proc/self/status").words(after: "Cpus_allowed_list").first ?? ""
        let numbers = list.split(separator: ",").flatMap { range in
            let ends = range.split(separator: "-").compactMap { Int($0) }
            return stride(from: ends.first ?? 0, through: ends.last ?? -1, by: 1)
        }
        allowedCpus = Set(numbers.map { "cpu\($0)" })
    }

    /// Of the machine or of a group, whichever has the least left.
    package var memory: Memory {
        let info = KernelFile(root + "/proc/meminfo")
        let total = (info["MemTotal"] ?? 0) << 10
        let available = info["MemAvailable"].map { $0 << 10 } ?? total
        var least = Memory(used: total - min(available, total), of: total)
        for folder in memoryGroups {
            guard let limit = number(in: folder, "memory.max", "memory.limit_in_bytes"), limit < total,
                let charged = number(in: folder, "memory.current", "memory.usage_in_bytes")
            else { continue }
            // Shared memory is in none of these. In version 1, only `total_` includes the groups below.
            let stat = KernelFile(folder + "/memory.stat")
            let cache = ["inactive_file", "active_file", "slab_reclaimable"]
                .compactMap { stat["total_" + $0] ?? stat[$0] }.reduce(0, &+)
            let group = Memory(used: charged - min(cache, charged), of: limit)
            if limit - group.usedBytes < least.totalBytes - least.usedBytes { least = group }
        }
        return least
    }

    /// The cpus that this process may use, or a smaller quota, and how long they have worked in all.
    package var cpu: (count: Double, seconds: Double) {
        let rows = KernelFile(root + "/proc/stat").rows(startingWith: "cpu").dropFirst()
            .filter { allowedCpus.isEmpty || allowedCpus.contains($0[0]) }
        var least = (count: Double(rows.count), seconds: 0.0)
        for row in rows where row.count > 8 {
            // All but idle and iowait. The time of guests is included in that of users.
            for column in [1, 2, 3, 6, 7, 8] { least.seconds += KernelFile.seconds(ticks: row[column]) }
        }
        for (depth, folder) in cpuGroups.enumerated() {
            let quota = ["cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"]
                .flatMap { KernelFile("\(folder)/\($0)").words }.compactMap { UInt64($0).map { Double($0) } }
            guard quota.count == 2, quota[0] / quota[1] < least.count else { continue }
            if let microseconds = KernelFile(folder + "/cpu.stat")["usage_usec"] {
                least = (quota[0] / quota[1], Double(microseconds) / 1e6)
            } else if depth < accountingGroups.count,
                let nanoseconds = number(in: accountingGroups[depth], "cpuacct.usage")
            {
                least = (quota[0] / quota[1], Double(nanoseconds) / 1e9)
            }
        }
        return least
    }

    /// The average over a minute. It is the machine's, also in a container.
    package var load: Double { KernelFile(root + "/proc/loadavg").words.first.flatMap { Double($0) } ?? 0 }

    /// The bytes so far, over all interfaces but the loopback.
    package var network: (received: Double, sent: Double) {
        var sum = (received: 0.0, sent: 0.0)
        for row in KernelFile(root + "/proc/net/dev").rows().dropFirst(2)
        where row.count > 9 && row[0] != "lo" {
            sum.received += Double(row[1]) ?? 0
            sum.sent += Double(row[9]) ?? 0
        }
        return sum
    }

    private func number(in folder: String, _ name: String, _ olderName: String? = nil) -> UInt64? {
        if let word = KernelFile("\(folder)/\(name)").words.first { return UInt64(word) }
        return olderName.flatMap { number(in: folder, $0) }
    }
}
