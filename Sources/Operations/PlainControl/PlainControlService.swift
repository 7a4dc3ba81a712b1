internal import FoundationEssentials
package import Logging
package import MetricStore
internal import Posix
package import SchedulerServer
internal import ServiceLifecycle
internal import TaskModel
internal import Wire

/// Answers `PlainControlClient` at a Unix socket, for the user of this process only.
package final class PlainControlService: Service {
    private let path: String
    private let listener: FileDescriptor
    private let cluster: SchedulerControl
    private let metrics: MetricsRegistry
    private let logger: Logger

    /// Binds the socket at once. The socket of a process that was killed is replaced.
    package init(path: String, cluster: SchedulerControl, metrics: MetricsRegistry, logger: Logger) throws {
        listener = FileDescriptor(owning: try UnixListener(path: path).release())
        self.path = path
        self.cluster = cluster
        self.metrics = metrics
        self.logger = logger
    }

    package func run() async {
        await cancelWhenGracefulShutdown { await self.accept() }
        removeFile(path)
    }

    private func accept() async {
        await withTaskGroup(of: Void.self) { callers in
            var count = 0
            while !Task.isCancelled {
                do {
                    guard let accepted = try listener.accept() else {
                        try await awaitReadiness(of: listener.rawValue, for: .readable, until: .distantFuture)
                        continue
                    }
                    let socket = LineSocket(accepted)
                    if count < Limits.plainCallersMax { count += 1 } else { await callers.next() }
                    callers.addTask { await self.serve(socket) }
                } catch is CancellationError {
                } catch {
                    logger.warning("a command cannot be accepted", metadata: ["why": "\(error)"])
                    // The sleep only throws when this is cancelled, which ends the loop.
                    try? await Task.sleep(for: Limits.plainAcceptPause)
                }
            }
        }
    }

    private func serve(_ socket: LineSocket) async {
        do {
            try socket.descriptor.requireOwnUser()
            // Commands look for clusters by connecting, and then send nothing.
            guard let request = try await socket.receive(bytesMax: Limits.plainRequestBytesMax) else {
                return
            }
            let response: [UInt8]
            do {
                let question = try PlainMessage<PlainQuestion>.body(
                    of: request, from: "the command", to: "the cluster")
                response = try await answer(question)
            } catch {
                response = try PlainMessage<Bool>(error: error as? ControlError ?? .failed("\(error)")).line()
            }
            try await socket.send(response)
        } catch {
            logger.debug("a command was not answered", metadata: ["why": "\(error)"])
        }
    }

    private func answer(_ question: PlainQuestion) async throws -> [UInt8] {
        func line(_ body: some Codable & Sendable) throws -> [UInt8] { try PlainMessage(body: body).line() }
        switch question {
        case .status: return try line(await cluster.status())
        case .process: return try line(ProcessFigures(metrics))
        case .nodes: return try line(await cluster.nodes())
        case .tasks(let filter, let limit, let cursor):
            guard limit > 0 else { throw ControlError.failed("the limit of a listing must be at least 1") }
            return try line(await cluster.tasks(filter, limit: limit, after: cursor))
        case .explain(let task): return try line(await cluster.explain(task))
        case .output(let task): return try line(await cluster.output(of: task))
        case .cancel(let task): return try line(await cluster.cancel(task))
        case .call(let service, let verb, let name, let arguments):
            let arguments = try NeutralValue(decoding: Array(arguments))
            let call = ServiceCall(request: 1, service: service, verb: verb, name: name, arguments: arguments)
            return try line(PlainReply(await reply(to: call)))
        }
    }

    /// A verb may wait without end, and its caller has left after the timeout.
    private func reply(to call: ServiceCall) async throws -> ServiceReply {
        let guest = try await cluster.guest()
        let first = await withTaskGroup(of: ServiceReply?.self) { tasks in
            tasks.addTask {
                // This fails if the scheduler has just stopped leading, and is reported as no answer below.
                guard (try? await guest.send(call)) != nil else { return nil }
                return await guest.replies.first { _ in true }
            }
            tasks.addTask {
                // The sleep only throws when the reply has come first, or the server stops.
                try? await Task.sleep(for: .nanoseconds(Limits.controlCallTimeout.nanoseconds))
                return nil
            }
            defer { tasks.cancelAll() }
            return await tasks.next() ?? nil
        }
        await guest.close()
        guard let first else { throw ControlError.failed("the service \(call.service) has not answered") }
        guard !first.hasMore else { throw ControlError.failed("\(call.verb) has more than one reply") }
        return first
    }
}
