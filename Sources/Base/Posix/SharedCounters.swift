internal import CPosix
internal import Glibc
internal import Synchronization

/// Numbers in memory that one process writes, and that others read without a system call.
///
/// Unchecked because it holds a pointer, which never changes. Each number is read and written as a whole.
@safe package final class SharedCounters: @unchecked Sendable {
    private let file: FileDescriptor
    private let numbers: UnsafeMutableBufferPointer<UInt32>

    /// For the writer. All numbers are 0.
    package convenience init(count: Int) throws(PosixError) {
        let file = try FileDescriptor.memoryFile("isthmus-counters", appending: false)
        try file.setSize(count * MemoryLayout<UInt32>.size)
        try self.init(file, protection: PROT_READ | PROT_WRITE)
    }

    private init(_ file: consuming FileDescriptor, protection: Int32) throws(PosixError) {
        let size = try file.size()
        guard let start = unsafe mmap(nil, size, protection, MAP_SHARED, file.rawValue, 0),
            unsafe start != MAP_FAILED
        else { throw PosixError("mmap") }
        unsafe numbers = UnsafeMutableRawBufferPointer(start: start, count: size).bindMemory(to: UInt32.self)
        self.file = file
    }

    deinit { unsafe munmap(numbers.baseAddress, numbers.count * MemoryLayout<UInt32>.size) }

    package var count: Int { unsafe numbers.count }

    /// Only the writer may set a number.
    package subscript(index: Int) -> UInt32 {
        get {
            precondition(index >= 0 && index < count, "beyond the counters")
            atomicMemoryFence(ordering: .sequentiallyConsistent)
            return unsafe numbers[index]
        }
        set {
            precondition(index >= 0 && index < count, "beyond the counters")
            unsafe numbers[index] = newValue
            atomicMemoryFence(ordering: .sequentiallyConsistent)
        }
    }

    /// Passes them to a reader, with one byte. It must be the first that is written to the Unix socket.
    package func send(into socket: borrowing FileDescriptor) throws(PosixError) {
        let byte: [UInt8] = [0]
        let (target, passed) = (socket.rawValue, file.rawValue)
        let count = socket.restarting { unsafe cposix_send_descriptor(target, byte, 1, passed) }
        guard count == 1 else { throw PosixError("sendmsg") }
    }

    /// For a reader: what `send` has passed; nil if that has not arrived yet.
    package static func received(from socket: borrowing FileDescriptor) throws(PosixError) -> SharedCounters?
    {
        var (byte, passed) = (UInt8(0), Int32(CPOSIX_NO_DESCRIPTOR))
        let count = unsafe cposix_receive_descriptor(socket.rawValue, &byte, 1, Int32(MSG_DONTWAIT), &passed)
        if try socket.transferred("recvmsg", count) == .wouldBlock { return nil }
        guard passed >= 0 else { throw PosixError("receiving shared counters", code: ECONNRESET) }
        return try SharedCounters(FileDescriptor(owning: passed), protection: PROT_READ)
    }
}
