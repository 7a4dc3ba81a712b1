// Keeps programs apart: a Python executor is started with one set of variables, shipped files and packages,
// and serves only the sessions that have this set. Such a set is an *environment*; the core sees its number.
//
// Sessions with equal settings share an environment, and so its processes and its folder. But a session does
// not join one in whose folder tasks have written, unless it descends from one of its users, as the client
// inside a task does. Such an environment ends with its last user, and so do the processes, which may have
// its files open; the folder stays for `fetch_files`. Other environments stay for the next run as long as
// they have a process.

import Logging
import Posix
import TaskModel
import WorkerCore

extension Limits {
    /// The sessions whose last restart a worker remembers. Another one costs one further restart.
    static let notedRestartsMax = 10_000
}

final class SessionEnvironments {
    private final class Environment {
        let id: EnvironmentID
        let settings: ProcessSettings
        var folder: String?
        /// The sessions whose new attempts run here.
        var users: Set<SessionRow> = []
        /// Also those that have left it by a restart, since their earlier attempts may still be waiting.
        var keepers: Set<SessionRow> = []
        var failedStarts = 0
        var failure: (words: String, until: Instant)?

        init(_ id: EnvironmentID, _ settings: ProcessSettings) { (self.id, self.settings) = (id, settings) }
    }

    private struct Session {
        var settings = ProcessSettings()
        /// Nil for the worker's own.
        var environment: Environment?
        /// Itself, and those from which it descends.
        var family: Set<SessionID>
        var restart: UInt64?
        /// By the number of each restart, for the actors that keep their code.
        var earlier: [UInt64: EnvironmentID] = [:]
    }

    let folders = CodeFolders()
    let packages: PackageEnvironments
    private var all: [EnvironmentID: Environment] = [:]
    private var sessions: [SessionRow: Session] = [:]
    private var restarts: [SessionID: UInt64] = [:]
    private var lastID = EnvironmentID.own
    private let workerName: String
    private let logger: Logger

    init(_ configuration: WorkerConfiguration, link: SchedulerLink, logger: Logger) {
        (workerName, self.logger) = (configuration.name, logger)
        packages = PackageEnvironments(configuration, link: link, logger: logger)
    }

    var isInUse: Bool { !all.isEmpty }

    func settings(of id: EnvironmentID) -> ProcessSettings? { all[id]?.settings }

    func environments(with packages: [UInt8]) -> Set<EnvironmentID> {
        Set(all.values.filter { $0.settings.packages == packages }.map(\.id))
    }

    // MARK: Sessions

    /// - Returns: the environment that the session has from now on, and those whose processes it replaces.
    func take(_ setup: CodeSetup, of id: SessionID, row: SessionRow) -> (EnvironmentID, Set<EnvironmentID>) {
        var session = sessions[row] ?? Session(family: [id])
        let before = session.environment
        // The executor ignores a repeated setup too.
        if let known = session.restart, let asked = setup.restart, asked <= known {
            return (before?.id ?? .own, [])
        }
        let isRestart = session.restart != nil || setup.restart ?? 0 > 0
        session.restart = setup.restart ?? session.restart ?? 0
        setup.apply(to: &session.settings)
        session.family.formUnion(setup.inherited.map(\.session))
        session.environment = environment(for: session)
        session.earlier[session.restart ?? 0] = session.environment?.id ?? .own
        before?.users.remove(row)
        if let environment = session.environment {
            environment.users.insert(row)
            environment.keepers.insert(row)
            // Whoever tries again may have mended the cause.
            environment.failure = nil
        }
        sessions[row] = session
        let now = session.environment?.id ?? .own
        let asked = setup.inherited + [(id, setup.restart ?? 0)]
        let isNews = asked.count { note(restart: $0.restarts, of: $0.session) } > 0
        return (now, isRestart ? [before?.id ?? .own, now] : isNews ? [now] : [])
    }

    /// Returns whether this worker has not heard of the restart yet.
    private func note(restart: UInt64, of session: SessionID) -> Bool {
        guard restart > restarts[session] ?? 0 else { return false }
        if restarts.count >= Limits.notedRestartsMax { restarts.remove(at: restarts.startIndex) }
        restarts[session] = restart
        return true
    }

    private func environment(for session: Session) -> Environment? {
        if session.settings == ProcessSettings() { return nil }
        let equal = all.values.filter { $0.settings == session.settings }
        let related = equal.first { environment in
            environment.users.contains { sessions[$0]?.family.isDisjoint(with: session.family) == false }
        }
        if let found = related ?? equal.first(where: isAsSent) { return found }
        lastID = lastID.next
        let environment = Environment(lastID, session.settings)
        all[lastID] = environment
        return environment
    }

    private func isAsSent(_ environment: Environment) -> Bool {
        environment.folder.map { folders.isAsSent($0, environment.settings) } ?? true
    }

    /// - Returns: the environment whose processes have to end with this session.
    func sessionGone(_ row: SessionRow) -> EnvironmentID? {
        guard let session = sessions.removeValue(forKey: row) else { return nil }
        for environment in all.values { environment.keepers.remove(row) }
        guard let environment = session.environment else { return nil }
        environment.users.remove(row)
        return environment.users.isEmpty && !isAsSent(environment) ? environment.id : nil
    }

    /// Removes the folders and environments that have neither a user nor one of these processes.
    func removeUnused(besides living: [ExecutorProcess]) {
        let running = Set(living.map(\.environment))
        for environment in all.values where environment.users.isEmpty && !running.contains(environment.id) {
            leaveWrittenFolder(of: environment)
            if let folder = environment.folder.take() { folders.remove(folder) }
            if environment.keepers.isEmpty { all[environment.id] = nil }
        }
    }

    /// The worker ends.
    func removeFolders() {
        for environment in all.values { leaveWrittenFolder(of: environment) }
        folders.removeAll()
    }

    private func leaveWrittenFolder(of environment: Environment) {
        guard !isAsSent(environment), let folder = environment.folder.take() else { return }
        let path = folders.leave(folder)
        logger.info("files that tasks have written stay for a day", metadata: ["folder": "\(path)"])
    }

    // MARK: Attempts and executors

    func environment(of row: SessionRow, afterRestart restart: UInt64? = nil) -> EnvironmentID {
        restart.flatMap { sessions[row]?.earlier[$0] } ?? sessions[row]?.environment?.id ?? .own
    }

    func whyBroken(_ id: EnvironmentID, now: Instant) -> String? {
        guard let failure = all[id]?.failure, now < failure.until else { return nil }
        return failure.words
    }

    /// Where an executor keeps the shipped files, below the root of `CodeFolders`; empty if there are none.
    func folder(of id: EnvironmentID) -> String {
        guard let environment = all[id], environment.settings.hasFolder else { return "" }
        folders.claim()
        environment.folder = environment.folder ?? folders.next()
        return environment.folder ?? ""
    }

    func executorReady(in id: EnvironmentID) { all[id]?.failedStarts = 0 }

    func executorFailedToStart(in id: EnvironmentID, _ printed: String, now: Instant) {
        guard let environment = all[id] else { return }
        environment.failedStarts += 1
        guard environment.failedStarts >= Limits.environmentSetbacksMax else { return }
        let why = printed.withoutSecrets
        logger.warning("no executor starts with the settings of a client", metadata: ["why": "\(why)"])
        let words =
            "no executor starts with this client's settings on worker \(workerName) (host \(hostName())); "
            + "check the variables that it sets: \(why)"
        (environment.failedStarts, environment.failure) = (0, (words, now + Limits.environmentFailureKept))
    }
}
