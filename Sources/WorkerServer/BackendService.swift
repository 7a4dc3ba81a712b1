import FoundationEssentials
package import Logging
import Posix
import ServiceLifecycle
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
    private let logger: Logger

    /// - Parameters:
    ///   - address: the address of the engine, such as `ray://host:10001`.
    ///   - python: the `python` of an environment that has the package `isthmus` and those of the engine.
    ///   - keys: the key file of this worker; only for `tcp://`.
    ///   - labels: each as `KEY=VALUE`.
    package init(
        address: String, python: String, scheduler: String, keys: String?, name: String, labels: [String],
        logger: Logger
    ) throws(WorkerError) {
        self.address = address
        let environment = try PythonEnvironment.probe(Self.python(in: address) ?? python)
        arguments =
            [
                try WorkerService.locateInstallation().executor, "--python", environment.python,
                "--library", environment.library, "--backend", address, "--scheduler", scheduler,
                "--name", name, "--embedded",
            ]
            + (keys.map { ["--keys", $0] } ?? []) + labels.map { "--label=\($0)" }
        self.logger = logger
    }

    /// The option `python` of an address, if it is the path of a program. The backend handles other values.
    private static func python(in address: String) -> String? {
        let options = address.drop { $0 != "?" }.dropFirst().split(separator: "&")
        let paths = options.filter { $0.hasPrefix("python=/") }.map { String($0.drop { $0 != "/" }) }
        return paths.last(where: isExecutable)
    }

    /// Runs until a shutdown, a cancellation or a drain. Call it only once.
    ///
    /// - Throws: `WorkerError` if no process can be started at all, or if the first one gives up by itself,
    ///   for example because the address is wrong or a package is missing.
    package func run() async throws {
        var delay = Limits.executorRestartDelayMin
        var isFirst = true
        while !Task.isCancelled, !Task.isShuttingDownGracefully {
            let started = MonotonicClock.now
            let status = try await serve()
            if Task.isCancelled || Task.isShuttingDownGracefully || status == Self.dismissed { return }
            if isFirst, case .code(let code) = status, code != 0 {
                throw WorkerError("The backend \(address) cannot be offered; its own message is above")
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

    /// Starts the process and waits for its end. It logs to the standard error of this process.
    private func serve() async throws -> ExitStatus {
        do throws(PosixError) {
            let nothing = try FileDescriptor.memoryFile("isthmus stdin")
            var child = try ChildProcess(
                arguments, environment: PythonEnvironment.withoutSecrets(),
                descriptors: [nothing.rawValue, 2, 2])
            var isAsked = false
            while true {
                if let status = try child.reap() { return status }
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
