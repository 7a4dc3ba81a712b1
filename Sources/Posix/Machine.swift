internal import CPosix
internal import Glibc

/// What this process can use of its machine.
package enum Machine {
    /// The memory of the machine in bytes, or the limit of this process's control groups if that is less.
    package static var memoryBytes: Int {
        var bytes = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
        for line in text(of: "/proc/self/cgroup").split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3, fields[1].isEmpty || fields[1] == "memory" else { continue }
            let (root, name) = fields[1].isEmpty ? ("", "memory.max") : ("/memory", "memory.limit_in_bytes")
            let groups = fields[2].split(separator: "/")
            for depth in 0...groups.count {
                let path = (["/sys/fs/cgroup\(root)"] + groups[..<depth] + ["\(name)"]).joined(separator: "/")
                if let limit = Int(text(of: path).prefix { $0 != "\n" }) { bytes = min(bytes, limit) }
            }
        }
        return bytes
    }

    /// The space that is free for this user in the file system of a folder, in bytes.
    package static func freeBytes(in folder: String) throws(PosixError) -> Int {
        var system = statvfs()
        _ = try checked("examine \(folder)", unsafe statvfs(folder, &system))
        return Int(clamping: system.f_bavail) * Int(system.f_frsize)
    }

    /// The numeric address of this machine as a host sees it, unless a router translates it; nil if there
    /// is no route. IPv6 addresses have no brackets.
    package static func address(towards host: String) -> String? {
        var address = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        guard unsafe cposix_address_towards(host, &address, Int(NI_MAXHOST)) == 0 else { return nil }
        return String(decoding: address.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    /// Lets this process have so many descriptors, or as many as it may ask for.
    package static func allowDescriptors(_ count: Int) {
        var limit = rlimit()
        let kind = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        guard unsafe getrlimit(kind, &limit) == 0, limit.rlim_cur < count else { return }
        limit.rlim_cur = min(rlim_t(count), limit.rlim_max)
        _ = unsafe setrlimit(kind, &limit)
    }

    /// The beginning of a file of the kernel; empty if it cannot be read.
    private static func text(of path: String) -> String {
        let opened = unsafe open(path, O_RDONLY | O_CLOEXEC)
        guard opened >= 0 else { return "" }
        let file = FileDescriptor(owning: opened)
        var buffer = [UInt8](repeating: 0, count: 4_096)
        guard case .bytes(let count) = try? file.read(into: &buffer) else { return "" }
        return String(decoding: buffer[..<count], as: UTF8.self)
    }
}
