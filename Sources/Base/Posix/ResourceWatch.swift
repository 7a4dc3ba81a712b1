// The unsafe code passes strings, and buffers with their lengths.

internal import Glibc
internal import Synchronization
internal import TaskModel

/// Finds what other processes would see released if this one ended: locks on files, child processes, and
/// stream sockets, which may carry a transaction.
package final class ResourceWatch: Sendable {
    private struct Earlier: ~Copyable {
        /// The inodes of the sockets that have received nothing since the watch began.
        var idleSockets: Set<UInt64> = []
        /// The cpu time of each child. One that has not run since the watch began has done nothing for it.
        var children: [Int32: Int] = [:]
        /// A pool lends a connection that was open before, so only its traffic shows that it is in use.
        var traffic: Poller?

        /// Edge-triggered epoll reports a writable socket once after anything has arrived there.
        mutating func takeTraffic() -> [UInt64] {
            var found: [UInt64] = []
            let now = MonotonicClock.now
            // The count ends the loop if data keeps arriving.
            while found.count <= idleSockets.count {
                do {
                    guard let ready = try traffic?.wait(until: now, now: now), !ready.isEmpty else { break }
                    found += ready.map(\.token)
                } catch {
                    // Any of them may have had traffic.
                    return Array(idleSockets)
                }
            }
            return found
        }
    }

    /// Up to here, the descriptors are the standard streams and the socket of an executor.
    private static let lastInherited: Int32 = 3
    /// The inodes of the connections that this package has made, by their descriptors.
    private static let ownConnections = Mutex<[Int32: UInt64]>([:])

    private let earlier: Mutex<Earlier>

    /// - Parameter excusingEarlier: whether the present children count only when they run, and the present
    ///   sockets only when they receive something. Locks always count.
    package init(excusingEarlier: Bool) {
        var found = Earlier()
        if excusingEarlier {
            for child in Self.children { found.children[child] = Self.cpuTime(of: child) }
            let interest: Poller.Readiness = [.readable, .writable, .edgeTriggered]
            for descriptor in Self.descriptors {
                guard let inode = Self.inode(ofForeignStream: descriptor) else { continue }
                // A socket that cannot be watched is not noted as idle, so it counts.
                if found.traffic == nil { found.traffic = try? Poller() }
                if (try? found.traffic?.watch(descriptor, for: interest, token: inode)) != nil {
                    found.idleSockets.insert(inode)
                }
            }
            _ = found.takeTraffic()
        }
        earlier = Mutex(found)
    }

    /// Leaves out a connection to the cluster, which knows itself what an attempt holds there.
    package static func ignore(connection descriptor: Int32) {
        var status = stat()
        guard unsafe fstat(descriptor, &status) == 0 else { return }
        ownConnections.withLock { $0[descriptor] = UInt64(status.st_ino) }
    }

    /// Describes one resource that the process holds, if there is any.
    package func find() -> String? {
        let (idleSockets, children) = earlier.withLock { earlier in
            let used = earlier.takeTraffic()
            earlier.idleSockets.subtract(used)
            return (earlier.idleSockets, earlier.children)
        }
        if let child = Self.children.first(where: { children[$0] != Self.cpuTime(of: $0) }) {
            return "the child process \(child)"
        }
        for descriptor in Self.descriptors {
            if let path = Self.lockedPath(descriptor) { return "a lock on \(path)" }
            guard let inode = Self.inode(ofForeignStream: descriptor), !idleSockets.contains(inode) else {
                continue
            }
            // A socket without the address of a peer counts too.
            guard let peer = try? tcpAddress(of: descriptor, peer: true), !peer.host.isEmpty,
                Self.option(SO_DOMAIN, of: descriptor) != AF_UNIX
            else { return "an open socket" }
            return "a connection to \(peer.host):\(peer.port)"
        }
        return nil
    }

    private static var descriptors: [Int32] {
        Orphans.names(in: "/proc/self/fd").compactMap { Int32($0) }.filter { $0 > lastInherited }
    }

    /// Most processes have none, which one call tells without reaping any.
    private static var children: [Int32] {
        var found = unsafe siginfo_t()
        let hasAny = unsafe waitid(P_ALL, 0, &found, WEXITED | WNOHANG | WNOWAIT) == 0
        return hasAny ? Orphans.children(of: getpid()) : []
    }

    /// In nanoseconds, and 0 if the process has been reaped meanwhile.
    private static func cpuTime(of process: Int32) -> Int {
        var clock = clockid_t()
        var time = timespec()
        guard unsafe clock_getcpuclockid(process, &clock) == 0, unsafe clock_gettime(clock, &time) == 0 else {
            return 0
        }
        return time.tv_sec * 1_000_000_000 + time.tv_nsec
    }

    private static func inode(ofForeignStream descriptor: Int32) -> UInt64? {
        var status = stat()
        guard option(SO_TYPE, of: descriptor) == Int32(SOCK_STREAM.rawValue),
            unsafe fstat(descriptor, &status) == 0
        else { return nil }
        let inode = UInt64(status.st_ino)
        return ownConnections.withLock { $0[descriptor] } == inode ? nil : inode
    }

    private static func option(_ name: Int32, of descriptor: Int32) -> Int32? {
        var value: Int32 = 0
        var size = socklen_t(MemoryLayout<Int32>.size)
        return unsafe getsockopt(descriptor, SOL_SOCKET, name, &value, &size) == 0 ? value : nil
    }

    private static func lockedPath(_ descriptor: Int32) -> String? {
        let locks = KernelFile("/proc/self/fdinfo/\(descriptor)").rows(startingWith: "lock:")
        guard !locks.isEmpty else { return nil }
        var buffer = [CChar](repeating: 0, count: Int(PATH_MAX) + 1)
        guard unsafe readlink("/proc/self/fd/\(descriptor)", &buffer, Int(PATH_MAX)) > 0 else { return nil }
        let path = String(nulTerminated: buffer)
        // The segments of large values have locks.
        if path.hasPrefix("/memfd:") { return nil }
        // In WAL mode, SQLite keeps shared locks on the database and its index, which hold up no writer.
        let isOfWAL = unsafe path.hasSuffix("-shm") || access(path + "-shm", F_OK) == 0
        return isOfWAL && locks.allSatisfy { $0.contains("READ") && $0.last != "EOF" } ? nil : path
    }
}
