// Gloo, NCCL and XGBoost let the system choose their ports, XGBoost listens on all addresses, and they have
// no settings for that. So this process has a `bind` of its own, which libraries get in place of libc's. It
// differs only while the rank of a gang has set a variable; see `python/src/isthmus/ml/_gangs/ports.py`.
//
// The unsafe code reads socket addresses within the lengths that the caller states.

internal import Glibc

private typealias Bind = @convention(c) (Int32, UnsafeRawPointer?, UInt32) -> Int32

/// The handle -1 is `RTLD_NEXT`.
private let plainBind = unsafe unsafeBitCast(
    dlsym(UnsafeMutableRawPointer(bitPattern: -1), "bind"), to: Bind.self)

/// `bind(2)`, which keeps a TCP socket that asks for port 0 to the ports and the address of the rank.
@_cdecl("bind") public func bindToNamedPort(_ socket: Int32, _ address: UnsafeRawPointer?, _ count: UInt32)
    -> Int32
{
    // Both families begin with 16 bits for the family and 16 for the port.
    guard let given = unsafe address, count >= 4, count <= MemoryLayout<sockaddr_storage>.size,
        case let family = Int32(unsafe given.loadUnaligned(as: UInt16.self)),
        family == AF_INET || family == AF_INET6,
        unsafe given.loadUnaligned(fromByteOffset: 2, as: UInt16.self) == 0, isStream(socket)
    else { return unsafe plainBind(socket, address, count) }
    var bytes = unsafe [UInt8](UnsafeRawBufferPointer(start: given, count: Int(count)))
    let isAnyAddress = family == AF_INET && bytes.dropFirst(4).starts(with: [0, 0, 0, 0])
    if isAnyAddress, unsafe getenv("ISTHMUS_RANK_LOOPBACK") != nil {
        bytes.replaceSubrange(4..<8, with: [127, 0, 0, 1])
    }
    guard let ports = namedPorts() else { return unsafe plainBind(socket, bytes, count) }
    // With reuse, two ranks could bind one port before either listens. So it is the last resort, for the
    // ports whose connections have ended within the last minute.
    for reuses in [false, true] {
        setReuse(socket, reuses)
        for port in ports {
            (bytes[2], bytes[3]) = (UInt8(port >> 8), UInt8(port & 0xff))
            if unsafe plainBind(socket, bytes, count) == 0 {
                setReuse(socket, true)
                return 0
            }
            if errno != EADDRINUSE { return -1 }
        }
    }
    errno = EADDRINUSE
    return -1
}

/// The variable has the first port, the last one, and one to leave out.
private func namedPorts() -> [UInt16]? {
    guard let text = unsafe getenv("ISTHMUS_RANK_PORTS") else { return nil }
    let numbers = unsafe String(cString: text).split(separator: " ").compactMap { UInt16($0) }
    guard numbers.count == 3, numbers[0] <= numbers[1] else { return nil }
    return (numbers[0]...numbers[1]).filter { $0 != numbers[2] }.shuffled()
}

private func isStream(_ socket: Int32) -> Bool {
    var (kind, count) = (Int32(0), socklen_t(4))
    return unsafe getsockopt(socket, SOL_SOCKET, SO_TYPE, &kind, &count) == 0 && kind == SOCK_STREAM.rawValue
}

private func setReuse(_ socket: Int32, _ reuses: Bool) {
    var value: Int32 = reuses ? 1 : 0
    unsafe setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &value, 4)
}
