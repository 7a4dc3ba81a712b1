internal import Posix
internal import TaskModel

/// A connection for one request and its response, which ends at a deadline.
final class LineSocket: Sendable {
    let descriptor: FileDescriptor
    private let deadline = MonotonicClock.now + Limits.controlCallTimeout

    init(_ descriptor: consuming FileDescriptor) { self.descriptor = descriptor }

    func send(_ line: [UInt8]) async throws {
        var sent = 0
        while sent < line.count {
            if case .bytes(let count) = try descriptor.write(line, from: sent) {
                sent += count
            } else {
                try await wait(for: .writable)
            }
        }
    }

    /// The line with its end; nil if the other side has closed the connection before that.
    func receive(bytesMax: Int) async throws -> [UInt8]? {
        var (line, piece) = ([UInt8](), [UInt8](repeating: 0, count: 64 << 10))
        while line.last != UInt8(ascii: "\n") {
            switch try descriptor.read(into: &piece) {
            case .bytes(let count): line += piece[..<count]
            case .wouldBlock: try await wait(for: .readable)
            case .endOfFile: return nil
            }
            guard line.count <= bytesMax else {
                throw PosixError("the message has more than \(bytesMax) bytes", code: 0)
            }
        }
        return line
    }

    private func wait(for interest: Poller.Readiness) async throws {
        guard MonotonicClock.now < deadline else { throw PosixError("it took too long", code: 0) }
        try await awaitReadiness(of: descriptor.rawValue, for: interest, until: deadline)
    }
}

private final class Cancellation: Sendable {
    let event: EventFD

    init() throws { event = try EventFD() }
}

/// Waits in a thread of its own, because those of Swift's tasks must not block. It may return early.
func awaitReadiness(of descriptor: Int32, for interest: Poller.Readiness, until deadline: Instant)
    async throws
{
    let cancellation = try Cancellation()
    @Sendable func block() throws {
        var poller = try Poller()
        try poller.watch(descriptor, for: interest, token: 0)
        try poller.watch(cancellation.event.rawValue, token: 1)
        _ = try poller.wait(until: deadline, now: MonotonicClock.now)
    }
    try await withTaskCancellationHandler {
        try await withCheckedThrowingContinuation { (waiter: CheckedContinuation<Void, any Error>) in
            do {
                try OSThread(name: "control") { waiter.resume(with: Result(catching: block)) }.detach()
            } catch {
                waiter.resume(throwing: error)
            }
        }
    } onCancel: {
        cancellation.event.signal()
    }
    try Task.checkCancellation()
}
