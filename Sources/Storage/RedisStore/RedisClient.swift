internal import NIOCore
internal import NIOPosix
internal import NIOSSL
package import TaskModel

/// Why a command has no reply. The text follows "Redis at HOST:PORT".
package struct RedisFailure: Error {
    /// Whether another try may succeed. Redis may have executed the command.
    package let isPassing: Bool
    package let text: String
    /// That of the `ErrorReply`, if Redis has answered the greeting with one.
    package let code: String?
}

/// A `Connection` for async code. It carries one command at a time.
package final class RedisClient: Sendable {
    /// Not the thread of the state store, whose lease must not wait for messages.
    private static let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    private let settings: RedisSettings
    private let loop: any EventLoop
    private let connection: NIOLoopBoundBox<Connection?>

    package init(_ settings: RedisSettings) {
        self.settings = settings
        loop = Self.group.next()
        connection = .makeEmptyBox(valueType: Connection.self, eventLoop: loop)
    }

    deinit { loop.execute { [connection] in connection.value.take()?.close() } }

    /// Closes the connection. A command that waits for its reply fails.
    package func interrupt() {
        loop.execute { [self] in connection.value?.fail(Fault(.passing, "is not waited for any more")) }
    }

    /// The reply, which may be an error of Redis. Do not call it again before it has returned.
    package func send(_ command: Command, timeout: Interval) async throws(RedisFailure) -> Reply {
        let result: Result<[Reply], Fault> = await withCheckedContinuation { continuation in
            loop.execute { [self] in
                do {
                    let open =
                        try connection.value
                        ?? Connection(settings, tls: Connection.tlsContext(for: settings), on: loop)
                    connection.value = open
                    open.send([command], timeout: timeout) { continuation.resume(returning: $0) }
                } catch {
                    let fault = Fault(.settings, "cannot be checked with the file of ca= (\(error))")
                    continuation.resume(returning: .failure(fault))
                }
            }
        }
        switch result {
        case .success(let replies):
            // The host name may lead to another server by now, such as a replica that has been promoted.
            if case .error(let text) = replies[0], ErrorReply(text).isPassing { interrupt() }
            return replies[0]
        case .failure(let fault):
            throw RedisFailure(isPassing: fault.kind == .passing, text: fault.text, code: fault.code)
        }
    }
}
