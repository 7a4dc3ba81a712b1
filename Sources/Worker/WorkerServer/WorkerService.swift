package import Logging
import Posix
import ServiceLifecycle
import SessionTransport
import Synchronization
import TaskModel
package import ZeroMQ

/// A worker as a service. `run` starts the loop's thread and returns when the worker has left.
///
/// A graceful shutdown drains the worker: it accepts no new attempts, returns those that have not started,
/// and finishes the running ones. If `run` is cancelled (by the second SIGTERM), every executor is killed
/// with all its child processes, and `run` returns at once.
package final class WorkerService: Service {
    private let configuration: WorkerConfiguration
    private let context: Context
    private let logger: Logger
    private let end = Milestone()
    private let join = Milestone()
    /// Nil until the loop runs.
    private let mailbox = Mutex<Mailbox<WorkerCommand>?>(nil)
    private let thread = Mutex<OSThread?>(nil)

    /// - Parameters:
    ///   - context: the context of a scheduler in the same process (`inproc://`); otherwise nil.
    package init(configuration: WorkerConfiguration, context: Context?, logger: Logger) {
        self.configuration = configuration
        self.context = context ?? Context()
        self.logger = logger
    }

    /// Starts the loop ahead of `run`, so that executors start while the process sets up other services.
    package func start() throws(WorkerError) {
        guard mailbox.withLock({ $0 == nil }) else { return }
        do {
            let made = try Mailbox<WorkerCommand>(capacity: Self.commandsMax)
            try thread.withLock { $0 = try startThread(made) }
            mailbox.withLock { $0 = made }
        } catch {
            let failure = WorkerError("The worker's loop cannot be started: \(error)")
            join.reach(.failure(failure))
            throw failure
        }
    }

    /// Runs the worker. Call it only once.
    ///
    /// - Throws: `WorkerError` if no executor can be started or the scheduler refuses this worker.
    package func run() async throws {
        try start()
        let result = await withTaskCancellationHandler {
            await withGracefulShutdownHandler {
                await end.wait()
            } onGracefulShutdown: {
                self.tell(.drain)
            }
        } onCancel: {
            tell(.stop)
        }
        thread.withLock { $0.take() }?.join()
        try result.get()
    }

    /// Does what a cancellation of `run` does. Call it before a scheduler in the same process is cancelled:
    /// a worker that loses its session first kills the executors of actors, without their exit handlers.
    package func stop() { tell(.stop) }

    private func tell(_ command: WorkerCommand) {
        do {
            try mailbox.withLock { $0 }?.post(command)
        } catch MailboxError.closed {
            // The worker is already leaving.
        } catch {
            logger.error("the worker's loop accepts no commands", metadata: ["why": "\(error)"])
        }
    }

    /// Far more than the windows of the parts allow, so that there is room for a drain and a stop.
    private static let commandsMax = 1 << 20

    private func startThread(_ mailbox: Mailbox<WorkerCommand>) throws -> OSThread {
        try OSThread(name: "isthmus worker") { [configuration, context, logger, end, join] in
            var configuration = configuration
            configuration.processToken = configuration.processToken ?? randomUInt64()
            if let learnt = configuration.schedulerList?.current { configuration.scheduler = learnt }
            let result: Result<Void, WorkerError>
            do throws(WorkerError) {
                let loop = try WorkerLoop(
                    configuration: configuration, context: context, logger: logger, mailbox: mailbox,
                    joined: { join.reach(.success(())) })
                try loop.run()
                result = .success(())
            } catch {
                result = .failure(error)
            }
            let early = WorkerError("The worker left before the scheduler had welcomed it.")
            join.reach(result.flatMap { .failure(early) })
            end.reach(result)
        }
    }

    /// Returns when the scheduler has welcomed this worker for the first time.
    ///
    /// - Throws: the error of `run` if it ends before that.
    package func joined() async throws {
        try await join.wait().get()
    }
}

/// An event that occurs once, and that any number of tasks can wait for.
private final class Milestone: Sendable {
    private typealias Outcome = Result<Void, WorkerError>

    private struct State {
        var outcome: Outcome?
        var waiting: [CheckedContinuation<Outcome, Never>] = []
    }

    private let state = Mutex(State())

    /// Only the first call has an effect.
    func reach(_ outcome: Result<Void, WorkerError>) {
        let waiting = state.withLock { state in
            guard state.outcome == nil else { return [] as [CheckedContinuation<Outcome, Never>] }
            state.outcome = outcome
            defer { state.waiting = [] }
            return state.waiting
        }
        for continuation in waiting { continuation.resume(returning: outcome) }
    }

    func wait() async -> Result<Void, WorkerError> {
        await withCheckedContinuation { continuation in
            let outcome = state.withLock { state in
                if state.outcome == nil { state.waiting.append(continuation) }
                return state.outcome
            }
            if let outcome { continuation.resume(returning: outcome) }
        }
    }
}
