internal import CPosix
internal import Glibc

/// What this process can use of its machine.
package enum Machine {
    package static let pageBytes = sysconf(Int32(_SC_PAGESIZE))

    /// The cpus that this process may run on, or the quota of its control groups if that is less.
    package static var cpus: Int { max(1, min(Int(cposix_allowed_cpus()), ControlGroups().cpus ?? .max)) }

    /// The memory of the machine in bytes, or the limit of this process's control groups if that is less.
    package static var memoryBytes: Int {
        min(sysconf(Int32(_SC_PHYS_PAGES)) * pageBytes, ControlGroups().memoryBytes ?? .max)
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
        return String(nulTerminated: address)
    }

    /// The IPv4 address of a host name; nil if it has none, or if it is the name of an interface.
    package static func address(of host: String) -> String? {
        var address = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        guard unsafe cposix_resolve(host, &address, Int(NI_MAXHOST)) == 0 else { return nil }
        return String(nulTerminated: address)
    }

    /// How many descriptors this process may have.
    package static var descriptorsMax: Int { sysconf(Int32(_SC_OPEN_MAX)) }

    /// Lets this process have so many descriptors, or as many as it may ask for.
    package static func allowDescriptors(_ count: Int) {
        var limit = rlimit()
        let kind = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        guard unsafe getrlimit(kind, &limit) == 0, limit.rlim_cur < count else { return }
        limit.rlim_cur = min(rlim_t(count), limit.rlim_max)
        _ = unsafe setrlimit(kind, &limit)
    }
}

extension String {
    /// The text that a C function has written into a buffer.
    init(nulTerminated buffer: [CChar]) {
        self.init(decoding: buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
