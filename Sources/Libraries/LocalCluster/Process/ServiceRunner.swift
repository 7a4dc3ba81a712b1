package import Logging
internal import Posix
package import ServiceLifecycle
internal import Synchronization
internal import TaskModel
internal import UnixSignals
internal import WorkerServer

/// Runs the services of a process until they end.
///
/// The first SIGTERM or SIGINT drains: services stop in reverse order, and each may take the time that it
/// needs. A second signal stops immediately. When the standard input of an embedded cluster ends, its client
/// is gone: it kills what runs, and waits only for idle executors to exit. It ignores SIGINT, which a
/// terminal sends to both the client and the cluster.
package struct ServiceRunner {
    private enum Request {
        case drain, stopNow(within: Interval)
    }

    private enum End {
        case services, stopNow(within: Interval), ready
    }

    private final class Drain: Sendable {
        let wasAsked = Atomic(false)
    }

    let isEmbedded: Bool
    let logger: Logger
    /// Answers the program of an embedded cluster.
    var program: ProgramRequests?

    package init(isEmbedded: Bool = false, logger: Logger) {
        self.isEmbedded = isEmbedded
        self.logger = logger
    }

    /// - Parameter ready: waits until the services are ready, and returns the line to print to standard
    ///   output. It runs concurrently with the services.
    /// - Parameter beforeStop: called before the services are stopped at once, which happens in any order.
    package func run(
        _ services: [ServiceGroupConfiguration.ServiceConfiguration], beforeStop: (() -> Void)? = nil,
        ready: @Sendable @escaping () async throws -> String
    ) async throws {
        let group = ServiceGroup(configuration: .init(services: services, logger: quiet(logger)))
        let requests = try await requests()
        let drain = Drain()
        try await withThrowingTaskGroup(of: End.self) { tasks in
            tasks.addTask {
                try await group.run()
                return .services
            }
            tasks.addTask {
                for await request in requests {
                    switch request {
                    case .drain:
                        drain.wasAsked.store(true, ordering: .relaxed)
                        await group.triggerGracefulShutdown()
                    case .stopNow(let time): return .stopNow(within: time)
                    }
                }
                return .stopNow(within: Limits.forcedStopTimeout)
            }
            tasks.addTask {
                do {
                    try Self.announce(try await ready())
                } catch {
                    // If the process was asked to stop before it was ready, this is not an error.
                    if drain.wasAsked.load(ordering: .relaxed) { return .ready }
                    // A service that has failed knows the cause, and ends the group before this is over.
                    if !(error is CommandFailure) { try await Task.sleep(for: .seconds(2)) }
                    throw error
                }
                return .ready
            }
            while let end = try await tasks.next() {
                switch end {
                case .ready: continue
                case .services: break
                case .stopNow(let time):
                    beforeStop?()
                    // Hanging services must not keep the process alive. Its executors die with it.
                    ProcessEnd.force(afterSeconds: UInt32(time.nanoseconds / 1_000_000_000))
                }
                tasks.cancelAll()
                break
            }
            // Errors of cancelled tasks need not be reported.
            while let result = await tasks.nextResult() {
                if case .failure(let error) = result, !(error is CancellationError) {
                    logger.debug("Ended while stopping", metadata: ["reason": "\(error)"])
                }
            }
        }
    }

    /// Prints the ready line. If that fails, the process must end, because its parent would wait for the
    /// line forever.
    private static func announce(_ line: String) throws {
        do throws(PosixError) {
            try StandardStream.output.write(
                line + "\n", until: MonotonicClock.now + Limits.announcementTimeout)
        } catch {
            throw CommandFailure(
                "the ready line cannot be written to standard output, which must be open: \(error)"
            )
        }
    }

    private func requests() async throws -> AsyncStream<Request> {
        let (stream, continuation) = AsyncStream.makeStream(of: Request.self)
        let signals = await UnixSignalsSequence(trapping: .sigterm, .sigint)
        let (logger, isEmbedded, program) = (logger, isEmbedded, program)
        Task {
            var count = 0
            for await signal in signals where !(isEmbedded && signal == .sigint) {
                count += 1
                if count > 1 { OrderlyEnd.giveUp() }
                logger.notice(
                    count == 1
                        ? "Stopping when what runs has ended; a second signal stops at once"
                        : "Stopping at once",
                    metadata: ["signal": "\(signal)"])
                continuation.yield(count == 1 ? .drain : .stopNow(within: Limits.forcedStopTimeout))
            }
        }
        if isEmbedded {
            // The thread is never joined: it blocks until the client or this process ends.
            _ = try OSThread(name: "client watch", stackBytes: 256 << 10) {
                StandardStream.input.waitForEnd { bytes in
                    // A line is so short that it arrives in one piece.
                    let requests = String(decoding: bytes, as: UTF8.self).split(separator: "\n")
                    for request in requests { program?.take(String(request)) }
                }
                continuation.yield(.stopNow(within: OrderlyEnd.patience + Limits.forcedStopTimeout))
            }
        }
        return stream
    }

    /// The service group's own log messages only matter for its developers.
    private func quiet(_ logger: Logger) -> Logger {
        var quiet = logger
        quiet.logLevel = max(logger.logLevel, .warning)
        return quiet
    }
}
