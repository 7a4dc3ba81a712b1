// Says how a Python executor is started, and whom it serves.
//
// An *environment* is a set of variables, shipped files and packages, with which a process is started.
// Sessions with equal settings share one, and so its folder. But a session does not join one in whose folder
// tasks have written, unless it descends from one of its users, as the client inside a task does. Such an
// environment ends with its last user; the folder stays for `fetch_files`.
//
// A *program* is the sessions of one environment that may share processes. A session is a program of its own,
// unless its setup names another: that of the task which contains its client, a stored version of code for
// jobs, or that of a client's batches. Each restart begins a new one. The processes of a program end with its
// last session.
//
// A Swift executor has no code of a client. It serves all sessions that have the same Swift initializer, or
// none. Those with one count as a program, so that it runs again for a later client.

import Logging
import Posix
import TaskModel
import WorkerCore

extension Limits {
    /// How long a program that setups name outlasts its last session. A server may open one for each request.
    static let namedProgramKept = Interval.seconds(10)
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

    private struct Program: Hashable {
        let number: UInt64
        let environment: EnvironmentID
    }

    /// Where an attempt runs.
    struct Place {
        var environment = EnvironmentID.own
        var program: ProgramID
    }

    /// What has lost its use.
    struct Unused {
        var environments: Set<EnvironmentID> = []
        var programs: Set<ProgramID> = []
    }

    private struct Session {
        var settings = ProcessSettings()
        /// Nil for the worker's own.
        var environment: Environment?
        /// Itself, and those from which it descends.
        var family: Set<SessionID>
        /// Whether its setup names its program, and whether it also descends from another session.
        var hasNamedProgram = false
        var isNested = false
        var restart: UInt64?
        var place: Place
        /// By the number of each restart, for the actors that keep their code.
        var earlier: [UInt64: Place] = [:]

        var swiftProgram: ProgramID?

        var programs: Set<ProgramID> {
            Set(earlier.values.map(\.program) + [place.program, swiftProgram].compactMap { $0 })
        }
    }

    let folders = CodeFolders()
    let packages: PackageEnvironments
    /// When `restart-executors` has last said that the installed files are the ones to run.
    var deployedAt: Interval?
    private var all: [EnvironmentID: Environment] = [:]
    private var sessions: [SessionRow: Session] = [:]
    private var programs: [Program: ProgramID] = [:]
    /// When each program ends, unless a session joins it.
    private var endings: [ProgramID: Instant] = [:]
    private(set) var wakeUp = Instant.distantFuture
    private var lastID = EnvironmentID.own
    private var lastProgram = ProgramID.shared
    /// The last result of `place`, because consecutive attempts are mostly of one session.
    private var lastPlace: (row: SessionRow, place: Place)?
    private let workerName: String
    private let logger: Logger

    init(_ configuration: WorkerConfiguration, link: SchedulerLink, logger: Logger) {
        (workerName, self.logger) = (configuration.name, logger)
        packages = PackageEnvironments(configuration, link: link, logger: logger)
    }

    func settings(of id: EnvironmentID) -> ProcessSettings? { all[id]?.settings }

    func environments(with packages: [UInt8]) -> Set<EnvironmentID> {
        Set(all.values.filter { $0.settings.packages == packages }.map(\.id))
    }

    // MARK: Sessions

    /// - Returns: the environment that the session has from now on, and the program that a restart has ended.
    func take(_ setup: CodeSetup, of id: SessionID, row: SessionRow) -> (EnvironmentID, Unused) {
        var session = sessions[row] ?? Session(family: [id], place: Place(program: .shared))
        let before = session.place
        // The executor ignores a repeated setup too.
        if let known = session.restart, let asked = setup.restart, asked <= known {
            return (before.environment, Unused())
        }
        let restart = setup.restart ?? session.restart ?? 0
        session.restart = restart
        setup.apply(to: &session.settings)
        session.family.formUnion(setup.inherited)
        session.hasNamedProgram = setup.program != nil
        session.isNested = session.hasNamedProgram && !setup.inherited.isEmpty
        let left = session.environment
        session.environment = environment(for: session)
        left?.users.remove(row)
        if let environment = session.environment {
            environment.users.insert(row)
            environment.keepers.insert(row)
            // Whoever tries again may have mended the cause.
            environment.failure = nil
        }
        // The number of a session is random, so the sum is that of no other program.
        let number = setup.program ?? id.rawValue &+ restart
        session.place = place(ofProgram: number, in: session.environment?.id ?? .own)
        session.earlier[restart] = session.place
        endings[session.place.program] = nil
        sessions[row] = session
        lastPlace = nil
        let isLeft = before.program != .shared && !hasOwnSession(before.program)
        return (session.place.environment, Unused(programs: isLeft ? [before.program] : []))
    }

    /// - Parameter number: equal for sessions whose Swift initializers are equal.
    func takeSwiftInitializer(_ number: UInt64, of id: SessionID, row: SessionRow) {
        _ = place(of: id, row: row, afterRestart: nil)
        let program = place(ofProgram: number, in: .own).program
        sessions[row]?.swiftProgram = program
    }

    func swiftProgram(of row: SessionRow) -> ProgramID { sessions[row]?.swiftProgram ?? .shared }

    private func place(ofProgram number: UInt64, in environment: EnvironmentID) -> Place {
        let program = Program(number: number, environment: environment)
        if let known = programs[program] { return Place(environment: environment, program: known) }
        lastProgram = lastProgram.next
        programs[program] = lastProgram
        return Place(environment: environment, program: lastProgram)
    }

    /// A client inside a task does not count, because it lives as long as the process that is to end.
    private func hasOwnSession(_ program: ProgramID) -> Bool {
        sessions.values.contains {
            ($0.place.program == program || $0.swiftProgram == program) && !$0.isNested
        }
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

    /// - Returns: what has to end with this session.
    func sessionGone(_ row: SessionRow, now: Instant) -> Unused {
        guard let session = sessions.removeValue(forKey: row) else { return Unused() }
        lastPlace = nil
        let named = Set(sessions.values.flatMap(\.programs))
        var unused = Unused()
        unused.programs = session.programs.filter { program in
            session.isNested ? !named.contains(program) : !hasOwnSession(program)
        }
        if session.hasNamedProgram, unused.programs.remove(session.place.program) != nil {
            endings[session.place.program] = now + Limits.namedProgramKept
            wakeUp = min(wakeUp, now + Limits.namedProgramKept)
        }
        programs = programs.filter { named.contains($0.value) || endings[$0.value] != nil }
        for environment in all.values { environment.keepers.remove(row) }
        guard let environment = session.environment else { return unused }
        environment.users.remove(row)
        if environment.users.isEmpty, !isAsSent(environment) { unused.environments = [environment.id] }
        return unused
    }

    /// The programs that no session has joined in time.
    func takeEnded(now: Instant) -> Unused {
        let ended = endings.filter { $0.value <= now }.keys
        endings = endings.filter { $0.value > now }
        wakeUp = endings.values.min() ?? .distantFuture
        return Unused(programs: Set(ended))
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

    func place(of id: SessionID, row: SessionRow, afterRestart restart: UInt64?) -> Place {
        if let restart, let earlier = sessions[row]?.earlier[restart] { return earlier }
        if let lastPlace, lastPlace.row == row { return lastPlace.place }
        let session = sessions[row] ?? Session(family: [id], place: place(ofProgram: id.rawValue, in: .own))
        sessions[row] = session
        lastPlace = (row, session.place)
        return session.place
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
