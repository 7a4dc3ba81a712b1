import FoundationEssentials
package import Logging
import Posix
import ServiceLifecycle
package import SessionTransport
import Synchronization
import TaskModel

/// Runs an executor that joins the scheduler as a worker and passes its tasks to another engine (Ray, Dask,
/// Celery). The process is restarted when it ends.
///
/// On a graceful shutdown, the process finishes the running tasks. If `run` is cancelled, the process is
/// killed.
package final class BackendService: Service {
    /// How the process ends after an operator has drained it.
    private static let dismissed = ExitStatus.code(75)

    private let address: String
    private let arguments: [String]
    private let python: String
    private let scheduler: String
    private let list: SchedulerList?
    private let logger: Logger
    /// Nil until the first process has accepted its address, or has given up.
    private let start = Mutex<Result<Void, WorkerError>?>(nil)
    /// Set by a program that shares its standard error with the cluster, and does not want the engine's log.
    private let isQuiet = environmentVariable("ISTHMUS_QUIET_BACKENDS") == "1"

    /// - Parameters:
    ///   - address: the address of the engine, such as `ray://host:10001`.
    ///   - python: the `python` of an environment that has the package `isthmus` and those of the engine.
    ///   - executor: the command that starts an executor; nil: that of the installation.
    ///   - worker: the command with which the backend starts its driver worker.
    ///   - keys: the key file of this worker; only for `tcp://`.
    ///   - labels: each as `KEY=VALUE`.
    ///   - list: replaces `scheduler` for a worker that gossips.
    package init(
        address: String, python: String, executor: [String]? = nil, worker: [String], scheduler: String,
        keys: String?, name: String, labels: [String], list: SchedulerList? = nil, logger: Logger
    ) throws(WorkerError) {
        self.address = address
        let environment = try PythonEnvironment.probe(Self.python(in: address) ?? python)
        self.python = environment.python
        var executor = executor ?? []
        if executor.isEmpty {
            executor = [try WorkerService.locateInstallation(python: environment.python).executor]
        }
        arguments =
            executor + [
                "--python", environment.python,
                "--library", environment.library, "--backend", address,
                "--name", name, "--embedded",
            ]
            + (keys.map { ["--keys", $0] } ?? []) + labels.map { "--label=\($0)" }
            + worker.map { "--worker-command=\($0)" }
        (self.scheduler, self.list) = (scheduler, list)
        self.logger = logger
    }

    /// The option `python` of an address, if it is the path of a program. The backend handles other values.
    private static func python(in address: String) -> String? {
        let options = address.drop { $0 != "?" }.dropFirst().split(separator: "&")
        let paths = options.filter { $0.hasPrefix("python=/") }.map { String($0.drop { $0 != "/" }) }
        return paths.last(where: isExecutable)
    }

    /// Waits until the process has checked its address and imported its engine, but not for the engine to
    /// answer. A process that is very slow is taken to be all right.
    ///
    /// - Throws: the error of `run`, if the process gives up before that.
    package func accepted() async throws {
        let deadline = MonotonicClock.now + Limits.backendCheckTimeout
        while MonotonicClock.now < deadline {
            if let result = start.withLock({ $0 }) { return try result.get() }
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    /// Runs until a shutdown, a cancellation or a drain. Call it only once.
    ///
    /// - Throws: `WorkerError` if no process can be started at all, or if the first one gives up by itself,
    ///   for example because the address is wrong or a package is missing.
    package func run() async throws {
        do {
            try await keepServing()
        } catch let error as WorkerError {
            let isKnown = start.withLock { start in
                defer { start = start ?? .failure(error) }
                return start != nil
            }
            // Nobody waits in `accepted` any more, and a cluster goes on without this backend.
            if isKnown { logger.error("\(error)") }
            throw error
        }
    }

    private func keepServing() async throws {
        var delay = Limits.executorRestartDelayMin
        var isFirst = true
        while !Task.isCancelled, !Task.isShuttingDownGracefully {
            let started = MonotonicClock.now
            let (status, lastWords) = try await serve()
            if Task.isCancelled || Task.isShuttingDownGracefully || status == Self.dismissed { return }
            if isFirst, case .code(let code) = status, code != 0 {
                // A package with another protocol number may not even understand its arguments.
                let why = try PythonEnvironment.protocolMismatch(of: python).map { ": \($0)" } ?? lastWords
                throw WorkerError("The backend \(address) cannot be offered\(why)")
            }
            isFirst = false
            // A process that ran for a while did not fail to start, so the delay is reset.
            if MonotonicClock.now - started > Limits.executorRestartDelayMax {
                delay = Limits.executorRestartDelayMin
            }
            logger.warning(
                "a backend has ended; starting it again",
                metadata: [
                    "backend": "\(address)", "why": "it \(status)",
                    "in_ms": "\(delay.nanoseconds / 1_000_000)",
                ])
            let pause = delay.nanoseconds
            try? await cancelWhenGracefulShutdown { try await Task.sleep(for: .nanoseconds(pause)) }
            delay = min(delay + delay, Limits.executorRestartDelayMax)
        }
    }

    /// Starts the process and waits for its end. Unless it is quiet, it logs to the standard error of this
    /// process.
    private func serve() async throws -> (ExitStatus, lastWords: String) {
        do throws(PosixError) {
            let nothing = try FileDescriptor.memoryFile("isthmus stdin")
            var output = try BackendOutput(isQuiet: isQuiet)
            let scheduler = list?.current ?? scheduler
            var environment = PythonEnvironment.withoutSecrets()
            if let list {
                environment.removeAll { $0.hasPrefix(ExecutorCommandLine.schedulerVariable) }
                environment.append("\(ExecutorCommandLine.schedulerVariable)=\(scheduler)")
                environment.append("\(SchedulerList.variable)=\(list.path)")
            }
            var child = try ChildProcess(
                arguments + ["--scheduler", scheduler], environment: environment,
                descriptors: [nothing.rawValue, output.file.rawValue, output.file.rawValue])
            var isAsked = false
            while true {
                let status = try child.reap()
                try output.collect(hasEnded: status != nil)
                if let status { return (status, output.lastWords) }
                if output.isReady { start.withLock { $0 = $0 ?? .success(()) } }
                if Task.isCancelled { child.killGroup() }
                if Task.isShuttingDownGracefully, !isAsked {
                    child.terminate()
                    isAsked = true
                }
                await Self.pause()
            }
        } catch {
            throw WorkerError("The backend \(address) cannot be started: \(error)")
        }
    }

    /// The polling interval. The delay does not matter compared to the start of an engine.
    private static func pause() async {
        do {
            try await Task.sleep(for: .milliseconds(100))
        } catch {
            // Cancelled: the process is being killed, so wait for it without sleeping.
            await Task.yield()
        }
    }
}
