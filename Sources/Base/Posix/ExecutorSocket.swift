internal import CPosix
internal import Glibc
package import TaskModel

/// An executor's end of the socket to its worker: descriptor 3, which stays open until the process ends.
/// Each read and write specifies whether it may block, so that two threads can share the socket.
package struct ExecutorSocket: Sendable {
    package let rawValue: Int32
    /// An epoll descriptor, through which `wait` sees the input. Unlike the list of `poll`, it can be changed
    /// without waking the thread that waits.
    private let input: Int32

    /// Takes over a connected stream socket that nobody will close. Programs that tasks start do not inherit
    /// it. This also makes the process the leader of its own process group.
    package init(_ rawValue: Int32) throws(PosixError) {
        self.rawValue = rawValue
        let flags = try checked(
            "fcntl(F_GETFD) of the executor's socket \(rawValue)", fcntl(rawValue, F_GETFD))
        _ = try checked("fcntl(F_SETFD)", fcntl(rawValue, F_SETFD, flags | FD_CLOEXEC))
        input = try checked("epoll_create1", cposix_epoll_create())
        _ = try checked("epoll_ctl(add)", cposix_epoll_add(input, rawValue, UInt32(POLLIN), 0))
        if getpgrp() != getpid() { _ = setpgid(0, 0) }
    }

    /// Whether `wait` returns for input from now on, also in a thread that is waiting already.
    /// - Parameter added: what was given to `addInput`, or -1.
    package func showInput(_ isShown: Bool, and added: Int32 = -1) throws(PosixError) {
        let events = isShown ? UInt32(POLLIN) : 0
        _ = try checked("epoll_ctl(change)", cposix_epoll_change(input, rawValue, events, 0))
        if added >= 0 { _ = try checked("epoll_ctl(change)", cposix_epoll_change(input, added, events, 0)) }
    }

    /// Lets `wait` also return when this descriptor is readable.
    package func addInput(_ added: Int32) throws(PosixError) {
        _ = try checked("epoll_ctl(add)", cposix_epoll_add(input, added, UInt32(POLLIN), 0))
    }

    package func removeInput(_ added: Int32) { _ = cposix_epoll_remove(input, added) }

    /// Blocks until there is input. A blocking `read` would also be woken when the worker takes the output.
    package func awaitInput() {
        var watched = pollfd(fd: rawValue, events: Int16(POLLIN), revents: 0)
        // Safe: the record outlives the call. After a signal or an error, the `read` that follows waits.
        _ = unsafe poll(&watched, 1, -1)
    }

    /// Reads into `buffer[start...]`. A segment that comes with the bytes is added to `segments`; nil is
    /// added if the process has no descriptor left for it.
    package func read(
        into buffer: inout [UInt8], at start: Int, waiting: Bool, segments: inout [PassedSegment?]
    ) throws(PosixError) -> Transferred {
        var passed = Int32(CPOSIX_NO_DESCRIPTOR)
        let count = unsafe buffer.withUnsafeMutableBytes { bytes in
            let rest = unsafe UnsafeMutableRawBufferPointer(rebasing: bytes[start...])
            let flags = waiting ? 0 : Int32(MSG_DONTWAIT)
            return unsafe cposix_receive_descriptor(rawValue, rest.baseAddress, rest.count, flags, &passed)
        }
        if passed >= 0 {
            segments.append(PassedSegment(FileDescriptor(owning: passed)))
        } else if passed == CPOSIX_DROPPED_DESCRIPTOR {
            segments.append(nil)
        }
        return try transferred("recvmsg", count)
    }

    /// Reads into memory that the caller owns.
    @unsafe package func read(
        into memory: UnsafeMutableRawBufferPointer, waiting: Bool
    ) throws(PosixError) -> Transferred {
        try unsafe transferred("recv", receive(memory, waiting))
    }

    /// Writes as much of `bytes[start...]` as the socket accepts. If `waiting` is true, it blocks until some
    /// of it was accepted.
    package func write(_ bytes: [UInt8], from start: Int, waiting: Bool) throws(PosixError) -> Transferred {
        let count = unsafe bytes.withUnsafeBytes { bytes in
            unsafe transmit(UnsafeRawBufferPointer(rebasing: bytes[start...]), waiting)
        }
        return try transferred("send", count)
    }

    /// Writes from memory that the caller owns.
    @unsafe package func write(
        _ memory: UnsafeRawBufferPointer, waiting: Bool
    ) throws(PosixError) -> Transferred {
        try unsafe transferred("send", transmit(memory, waiting))
    }

    /// Copies the bytes to a segment, and passes it with a number. If the system refuses, nothing is written
    /// and the result is false.
    package func share(_ bytes: RawSpan, with number: UInt64) -> Bool {
        var number = number.littleEndian
        do {
            let file = try FileDescriptor.sealed(bytes, spares: .shared)
            let passed = file.rawValue
            return file.restarting { unsafe cposix_send_descriptor(rawValue, &number, 8, passed) } > 0
        } catch {
            return false
        }
    }

    /// Like `share`, for bytes that are in a segment already.
    package func pass(_ segment: Segment, with number: UInt64) -> Bool {
        guard let passed = segment.descriptor else { return false }
        var number = number.littleEndian
        defer { withExtendedLifetime(segment) {} }
        while unsafe cposix_send_descriptor(rawValue, &number, 8, passed) < 0 {
            if errno != EINTR { return false }
        }
        return true
    }

    private func transmit(_ memory: UnsafeRawBufferPointer, _ waiting: Bool) -> Int {
        let flags = Int32(MSG_NOSIGNAL) | (waiting ? 0 : Int32(MSG_DONTWAIT))
        return unsafe send(rawValue, memory.baseAddress, memory.count, flags)
    }

    private func receive(_ memory: UnsafeMutableRawBufferPointer, _ waiting: Bool) -> Int {
        unsafe recv(rawValue, memory.baseAddress, memory.count, waiting ? 0 : Int32(MSG_DONTWAIT))
    }

    private func transferred(_ operation: String, _ count: Int) throws(PosixError) -> Transferred {
        if count > 0 { return .bytes(count) }
        if count == 0 { return .endOfFile }
        switch errno {
        case EAGAIN, EINTR: return .wouldBlock
        case EPIPE, ECONNRESET: return .endOfFile
        default: throw PosixError(operation)
        }
    }

    /// Waits until the socket is readable or writable, as requested, or the worker has closed it, or `wake`
    /// is signalled, or the time is over. Returns the state of the socket.
    package func wait(
        readable: Bool, writable: Bool, wake: borrowing EventFD, atMost time: Interval
    ) -> Poller.Readiness {
        var watched = [
            pollfd(fd: rawValue, events: Int16(writable ? POLLOUT : 0), revents: 0),
            pollfd(fd: wake.rawValue, events: Int16(POLLIN), revents: 0),
            pollfd(fd: input, events: Int16(readable ? POLLIN : 0), revents: 0),
        ]
        guard unsafe poll(&watched, 3, milliseconds(time)) > 0 else { return [] }
        if watched[1].revents != 0 { wake.drain() }
        return Poller.Readiness(rawValue: UInt32(watched[0].revents | watched[2].revents))
    }
}

extension EventFD {
    /// Waits until it is signalled or the time is over.
    package func wait(atMost time: Interval) {
        var watched = pollfd(fd: rawValue, events: Int16(POLLIN), revents: 0)
        if unsafe poll(&watched, 1, milliseconds(time)) > 0 { drain() }
    }
}

private func milliseconds(_ time: Interval) -> Int32 {
    time.nanoseconds == .max ? -1 : Int32(clamping: (time.nanoseconds + 999_999) / 1_000_000)
}

/// Immediately kills this process, its process group, and all processes that it has started in other groups.
package func killOwnGroup() -> Never {
    Orphans.killDescendants()
    _ = kill(0, SIGKILL)
    // Only reached if the signal could not be sent.
    _exit(137)
}

package func ownProcessID() -> UInt64 { UInt64(getpid()) }

/// Ends the process without running exit handlers, as is necessary in a forked child.
package func exitAtOnce(_ status: Int32) -> Never { _exit(status) }

/// Flushes the buffers of all C streams.
package func flushStandardStreams() { _ = fflush(nil) }

/// Writes to descriptor 2 without buffering.
package func writeError(_ text: String) {
    let bytes = Array(text.utf8)
    _ = unsafe bytes.withUnsafeBytes { unsafe write(2, $0.baseAddress, $0.count) }
}
