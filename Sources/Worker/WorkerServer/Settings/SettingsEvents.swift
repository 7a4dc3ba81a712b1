import Posix
import SessionTransport
import TaskModel
import Wire
import WorkerCore

/// Connects the environments of sessions with their packages, the executors and the core.
extension WorkerLoop {
    /// Returns the environment that the session has after this setup.
    func take(_ setup: CodeSetup, of session: SessionID, row: SessionRow) -> EnvironmentID {
        let (environment, unused) = environments.take(setup, of: session, row: row)
        if let request = environments.settings(of: environment)?.packages {
            packages.add(session, row: row, isNested: !setup.inherited.isEmpty, to: request)
        }
        replaceExecutors(of: unused)
        return environment
    }

    func sessionGone(_ row: SessionRow) {
        packages.sessionGone(row, now: now)
        replaceExecutors(of: environments.sessionGone(row, now: now))
    }

    func replaceExecutors(of unused: SessionEnvironments.Unused) {
        for process in executors.living where process.kind != .command {
            let hasProgramEnded = core.program(of: process.index).map(unused.programs.contains) == true
            if hasProgramEnded || unused.environments.contains(process.environment) {
                absorb(.executorOutdated(process.index))
            }
        }
        environments.removeUnused(besides: executors.livingWithDetached)
    }

    /// Gives an attempt its program and its environment, for whose packages it may have to wait.
    func clearEnvironment(of attempt: inout AssignedAttempt) -> Clearance {
        // A guest runs in the process of its host. The simulator chooses who shares a process.
        guard attempt.order.kind != .command, attempt.order.host == nil, simulation == nil else {
            return .granted
        }
        let session = attempt.order.id.task.session
        let row = definitions.session(of: attempt.order.function)
        if attempt.order.kind == .swift {
            attempt.order.program = environments.swiftProgram(of: row)
            return .granted
        }
        let place = environments.place(of: session, row: row, afterRestart: attempt.code)
        let id = place.environment
        attempt.order.environment = id
        attempt.order.program = place.program
        if id == .own { return .granted }
        if let words = environments.whyBroken(id, now: now) {
            link.conclude(attempt.order.id, .lost, .initializerFailed, words)
            return .refused
        }
        guard let request = environments.settings(of: id)?.packages else { return .granted }
        return packages.clear(attempt, for: request, isDraining: stage.isDraining, poller, now: now)
    }

    func commandLine(_ usual: ExecutorCommandLine, in id: EnvironmentID) -> ExecutorCommandLine {
        // `isthmus_bridge.runtime.client_program` reads it.
        let deployment = environments.deployedAt.map { ["ISTHMUS_DEPLOYED_AT": "\($0.nanoseconds)"] }
        let usual = deployment.map(usual.changing) ?? usual
        if id == .own { return usual }
        guard let settings = environments.settings(of: id) else {
            preconditionFailure("an environment stays as long as the sessions of its attempts")
        }
        let built = settings.packages.flatMap(packages.folder).map(usual.inEnvironment) ?? usual
        return built.with(settings.variables, codeFolder: environments.folders.root)
    }

    func executorReady(in id: EnvironmentID) {
        environments.executorReady(in: id)
        if let request = environments.settings(of: id)?.packages { packages.executorReady(with: request) }
    }

    func executorFailedToStart(in id: EnvironmentID, _ why: String) {
        guard let settings = environments.settings(of: id) else { return }
        // The variables of one client must not make the packages fail for others.
        let blamesPackages = settings.packages != nil && settings.variables.isEmpty
        if !blamesPackages {
            environments.executorFailedToStart(in: id, why, now: now)
            retractQueued(of: [id])
        }
        guard let request = settings.packages else { return }
        packages.executorFailedToStart(with: request, why, counts: blamesPackages, poller, now: now)
        tendPackages()
    }

    /// The attempts come back by way of the scheduler.
    func retractQueued(of some: Set<EnvironmentID>) {
        for handle in some.flatMap({ core.queued(for: $0) }) { absorb(.retractRequested(handle)) }
    }
}

extension ExecutorCommandLine {
    /// That of an executor which has the variables of a client from its start.
    ///
    /// The executor sets all of them again before the first task, also those that are left out here.
    fileprivate func with(_ variables: [[UInt8]: [UInt8]], codeFolder: String) -> ExecutorCommandLine {
        func own(_ name: String) -> String? {
            environment.first { $0.hasPrefix(name + "=") }.map { String($0.dropFirst(name.count + 1)) }
        }
        var changes = [CodeFolders.variable: codeFolder]
        for (name, value) in variables {
            guard let name = String(validating: name, as: UTF8.self), !name.hasPrefix("ISTHMUS_") else {
                continue
            }
            if Devices.isListed(name + "="), environment.contains(Devices.assigned) { continue }
            changes[name] = String(validating: value, as: UTF8.self)
        }
        // The executor still has to find its own libraries. Relative folders begin in the working folder.
        for name in ["PYTHONPATH", "LD_LIBRARY_PATH"] {
            guard let given = changes[name]?.split(separator: ":").filter({ $0.hasPrefix("/") }) else {
                continue
            }
            changes[name] = (given + (own(name) ?? "").split(separator: ":")).joined(separator: ":")
        }
        if changes["HOME"] != nil, changes["PYTHONUSERBASE"] ?? own("PYTHONUSERBASE") == nil {
            changes["PYTHONUSERBASE"] = own("HOME").map { $0 + "/.local" }
        }
        let dropped = changes[NativeThreads.general] == nil ? [] : threadLimits
        return ExecutorCommandLine(
            arguments: arguments, environment: environment.filter { !dropped.contains($0) }
        )
        .changing(changes)
    }
}
