internal import CPosix
internal import Glibc
package import TaskModel

/// The standard input, output and error of this process. These descriptors are never closed here.
package enum StandardStream: Int32, Sendable {
    case input = 0
    case output = 1
    case error = 2

    /// The streams that were closed when this process started. The first access opens `/dev/null` in their
    /// place. It must happen before any other file is opened; otherwise a socket could get the number of a
    /// standard stream, and output would be written to it.
    package static let missing: Set<StandardStream> = {
        var missing: Set<StandardStream> = []
        for stream in [StandardStream.input, .output, .error] where fcntl(stream.rawValue, F_GETFD) < 0 {
            missing.insert(stream)
            // `open` returns the lowest free number, which is this one.
            _ = unsafe open("/dev/null", O_RDWR)
        }
        return missing
    }()

    /// Writes all bytes. If writing fails, for example because the pipe is closed, the rest is dropped,
    /// because there is nobody to report it to.
    package func write(_ bytes: [UInt8]) {
        unsafe bytes.withUnsafeBytes { bytes in
            var sent = 0
            while sent < bytes.count {
                let count = unsafe cposix_write(rawValue, bytes.baseAddress! + sent, bytes.count - sent)
                if count > 0 {
                    sent += count
                } else if errno == EAGAIN {
                    var entry = pollfd(fd: rawValue, events: Int16(POLLOUT), revents: 0)
                    _ = unsafe poll(&entry, 1, -1)
                } else if errno != EINTR {
                    return
                }
            }
        }
    }

    package func write(_ text: String) { write(Array(text.utf8)) }

    package var isTerminal: Bool { isatty(rawValue) == 1 }

    /// False for a process in the background of its terminal, which a read would stop.
    package var isInForeground: Bool { [getpgrp(), -1].contains(tcgetpgrp(rawValue)) }

    /// The next line of a terminal: empty at the end of the input, and nil if none was typed in time.
    package func readLine(within time: Interval) -> String? {
        var entry = pollfd(fd: rawValue, events: Int16(POLLIN), revents: 0)
        guard unsafe poll(&entry, 1, Int32(clamping: time.nanoseconds / 1_000_000)) > 0 else { return nil }
        // The kernel hands out one line of a terminal at a time, of at most this size.
        var buffer = [UInt8](repeating: 0, count: 4_096)
        let count = unsafe read(rawValue, &buffer, buffer.count)
        if count < 0, errno == EINTR || errno == EAGAIN { return nil }
        return String(decoding: buffer.prefix(max(count, 0)), as: UTF8.self)
    }

    /// Nil if it is not a terminal. One that does not know its size has the classic one.
    package var terminalSize: (rows: Int, columns: Int)? {
        var size = winsize()
        // The kernel writes one `winsize` during the call.
        guard unsafe ioctl(rawValue, UInt(TIOCGWINSZ), &size) == 0 else { return nil }
        return size.ws_row > 0 && size.ws_col > 0 ? (Int(size.ws_row), Int(size.ws_col)) : (24, 80)
    }

    /// Writes the whole text before the deadline, or throws. Use it for output that another process waits
    /// for.
    package func write(_ text: String, until deadline: Instant) throws(PosixError) {
        try write(Array(text.utf8), until: deadline)
    }

    package func write(_ bytes: [UInt8], until deadline: Instant) throws(PosixError) {
        guard !Self.missing.contains(self) else { throw PosixError("write to \(self)", code: EBADF) }
        var sent = 0
        while sent < bytes.count {
            // Writing to a full pipe could block forever.
            let left = (deadline - MonotonicClock.now).nanoseconds / 1_000_000
            var entry = pollfd(fd: rawValue, events: Int16(POLLOUT), revents: 0)
            guard unsafe poll(&entry, 1, Int32(clamping: max(left, 0))) != 0 else {
                throw PosixError("write to \(self)", code: ETIMEDOUT)
            }
            let count = unsafe bytes.withUnsafeBytes { bytes in
                unsafe cposix_write(rawValue, bytes.baseAddress! + sent, bytes.count - sent)
            }
            if count >= 0 {
                sent += count
            } else if errno != EINTR && errno != EAGAIN {
                throw PosixError("write to \(self)")
            }
        }
    }

    /// Blocks until the other side has closed the stream. Input is discarded.
    package func waitForEnd(taking take: (ArraySlice<UInt8>) -> Void = { _ in }) {
        var buffer = [UInt8](repeating: 0, count: 256)
        while true {
            let count = unsafe read(rawValue, &buffer, buffer.count)
            if count > 0 { take(buffer[..<count]) }
            if count > 0 || (count < 0 && errno == EINTR) { continue }
            if count < 0 && errno == EAGAIN {
                var entry = pollfd(fd: rawValue, events: Int16(POLLIN), revents: 0)
                _ = unsafe poll(&entry, 1, -1)
                continue
            }
            return
        }
    }
}
