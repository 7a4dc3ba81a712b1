/// The limits that the control groups of this process set, in version 1 or 2. A group is bound by all groups
/// above it, so the smallest limit on the way to the root counts.
package struct ControlGroups {
    /// Containers can have thousands of mounts, of about 200 bytes each.
    private static let fileBytesMax = 16 << 20

    private let root: String

    /// - Parameter root: the folder that contains `proc` and `sys`.
    package init(root: String = "") { self.root = root }

    /// The quota of processor time in cpus, rounded up; nil if there is none.
    package var cpus: Int? {
        folders(of: "cpu").compactMap { folder in
            let words = words(in: folder, "cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us")
            // No quota is "max" in version 2, and -1 in version 1.
            guard words.count == 2, let quota = Int(words[0]), let period = Int(words[1]), quota > 0,
                period > 0
            else { return nil }
            return (quota - 1) / period + 1
        }.min()
    }

    /// The limit of memory; nil if there is none. Version 1 writes a huge number for none.
    package var memoryBytes: Int? {
        folders(of: "memory").compactMap { folder in
            words(in: folder, "memory.max", "memory.limit_in_bytes").first.flatMap { Int($0) }
        }.min()
    }

    /// The folders of this process's group and of the visible groups above it.
    func folders(of controller: Substring) -> [String] {
        let mounts = text(of: "/proc/self/mountinfo").split(separator: "\n").compactMap(Mount.init)
        var folders: [String] = []
        for line in text(of: "/proc/self/cgroup").split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { continue }
            let isUnified = fields[1].isEmpty
            guard isUnified || fields[1].split(separator: ",").contains(controller) else { continue }
            let path = fields[2].split(separator: "/")
            for mount in mounts where isUnified ? mount.isUnified : mount.options.contains(controller) {
                // A container often sees only its own part of the hierarchy.
                guard path.starts(with: mount.group) else { continue }
                let below = path.dropFirst(mount.group.count)
                folders += (0...below.count).map {
                    ([mount.folder] + below.prefix($0)).joined(separator: "/")
                }
            }
        }
        return folders
    }

    /// The words of those files that exist, in order.
    private func words(in folder: String, _ names: String...) -> [Substring] {
        names.flatMap { text(of: "\(folder)/\($0)").split(whereSeparator: \.isWhitespace) }
    }

    /// Empty if the file cannot be read: a controller that is not enabled has no files.
    private func text(of path: String) -> String {
        String(decoding: (try? readFile(root + path, bytesMax: Self.fileBytesMax)) ?? [], as: UTF8.self)
    }

    /// A line of `mountinfo` for a hierarchy of control groups; see proc_pid_mountinfo(5).
    private struct Mount {
        /// The path of the group that is mounted.
        let group: [Substring]
        let folder: Substring
        let isUnified: Bool
        /// In version 1, they include the controllers.
        let options: [Substring]

        init?(_ line: Substring) {
            let fields = line.split(separator: " ")
            guard let dash = fields.firstIndex(of: "-"), dash > 4, fields.count > dash + 3,
                ["cgroup", "cgroup2"].contains(fields[dash + 1])
            else { return nil }
            // The kernel escapes a backslash here but not in `cgroup`, and systemd's names contain some.
            group = fields[3].split(separator: "/").map {
                $0.split(separator: "\\134", omittingEmptySubsequences: false).joined(separator: "\\")[...]
            }
            folder = fields[4]
            isUnified = fields[dash + 1] == "cgroup2"
            options = fields[dash + 3].split(separator: ",")
        }
    }
}
