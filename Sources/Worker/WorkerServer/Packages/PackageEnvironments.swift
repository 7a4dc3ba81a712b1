// The environments that sessions have asked for with `packages` or `project`.
//
// Attempts wait here until theirs is built. The core gets them afterwards, so a build takes no executor, and
// counts for no time limit of a task or an initializer.

import Logging
import Posix
import SessionTransport
import TaskModel
import Wire
import WorkerCore

extension Limits {
    /// So long, an environment keeps its executors without a session. A job's next run may open a new one.
    static let unusedEnvironmentKept = Interval.seconds(10)
    /// Then a build is tried again for a session that lives on, such as a schedule's: the index may be back.
    static let environmentFailureKept = Interval.seconds(10)
    /// How often in a row a build may be killed, or its executors fail to start.
    static let environmentSetbacksMax = 3
}

final class PackageEnvironments {
    static let service = "packages"

    /// What the owner has to do after any call that gets the poller.
    enum Output {
        /// Its wait is over: ask `clear` again.
        case settled(AssignedAttempt)
        /// Retract the core's attempts that need this request. They come back by way of the scheduler.
        case setBack([UInt8])
    }

    private enum State {
        case unbuilt
        case building
        case ready
        case failed(String, until: Instant)
    }

    private final class Environment {
        let request: [UInt8]
        var state = State.unbuilt
        var keeper: EnvironmentKeeper?
        var folder = ""
        var sessions: [SessionRow: SessionID] = [:]
        var held: [AssignedAttempt] = []
        /// What is not used of a project. Each session is told.
        var notes: [String] = []
        var errors: [String] = []
        var setbacks = 0
        var endsAt = Instant.distantFuture

        init(_ request: [UInt8]) { self.request = request }
    }

    private(set) var wakeUp = Instant.distantFuture
    private var all: [Environment] = []
    private var outputs: [Output] = []
    private let configuration: WorkerConfiguration
    private let link: SchedulerLink
    private let logger: Logger

    init(_ configuration: WorkerConfiguration, link: SchedulerLink, logger: Logger) {
        (self.configuration, self.link, self.logger) = (configuration, link, logger)
    }

    func takeOutputs() -> [Output] { exchange(&outputs, with: []) }

    // MARK: Sessions

    /// Notes what a session asks for.
    /// - Parameter isNested: whether the session descends from another, as the client inside a task does.
    func add(_ session: SessionID, row: SessionRow, isNested: Bool, to request: [UInt8]) {
        let environment = all.first { $0.request == request } ?? add(request)
        guard environment.sessions[row] == nil else { return }
        environment.sessions[row] = session
        environment.endsAt = .distantFuture
        // Whoever tries again may have mended the cause.
        if case .failed = environment.state { environment.state = .unbuilt }
        // Attempts wait for the answer, so that even a short program gets the warning about a changed file.
        if case .ready = environment.state, !isNested, environment.keeper?.askForComparison() == true {
            environment.state = .building
        }
        for note in environment.notes { tell([session], "note \(note)") }
    }

    private func add(_ request: [UInt8]) -> Environment {
        let environment = Environment(request)
        all.append(environment)
        return environment
    }

    func sessionGone(_ row: SessionRow, now: Instant) {
        for environment in all {
            guard environment.sessions.removeValue(forKey: row) != nil, environment.sessions.isEmpty else {
                continue
            }
            environment.endsAt = now + Limits.unusedEnvironmentKept
            wakeUp = min(wakeUp, environment.endsAt)
        }
    }

    /// Ends the builds that nobody needs, and returns the requests whose executors have to end too.
    func endUnused(now: Instant) -> [[UInt8]] {
        let unused = all.filter { $0.endsAt <= now }.map(\.request)
        all.removeAll { $0.endsAt <= now }
        wakeUp = all.map(\.endsAt).min() ?? .distantFuture
        return unused
    }

    // MARK: Attempts

    /// Holds the attempt until these packages are there.
    func clear(
        _ attempt: AssignedAttempt, for request: [UInt8], isDraining: Bool, _ poller: borrowing Poller,
        now: Instant
    ) -> Clearance {
        let order = attempt.order
        guard let environment = all.first(where: { $0.request == request }) else {
            preconditionFailure("a request stays as long as its sessions")
        }
        switch environment.state {
        case .ready: return .granted
        case .failed(let words, let until) where now < until:
            link.conclude(
                order.id, .lost, .initializerFailed, words, parts: [OutcomeCode.packagesNotInstalled.part])
            return .refused
        case .unbuilt, .building, .failed:
            guard !isDraining else {
                link.giveBack(order.id)
                return .refused
            }
            environment.held.append(attempt)
            if environment.keeper == nil { build(environment, poller, now: now) }
            return .pending
        }
    }

    /// Those that wait here and can go on waiting under the next scheduler, as the core's do. One that was
    /// given back would end as lost at a further handover, if it must not start twice.
    var lasting: [HeldWork.Attempt] {
        all.flatMap(\.held).filter { $0.order.predecessor == nil }
            .map { HeldWork.Attempt($0.order.id, devices: $0.order.devices) }
    }

    /// Drops the chosen ones of the attempts that wait here, and returns them.
    func drop(where isChosen: (AttemptID) -> Bool) -> [AssignedAttempt] {
        var dropped: [AssignedAttempt] = []
        for environment in all {
            dropped += environment.held.filter { isChosen($0.order.id) }
            environment.held.removeAll { isChosen($0.order.id) }
        }
        return dropped
    }

    private func settle(_ environment: Environment, as state: State) {
        outputs += environment.held.map { .settled($0) }
        (environment.state, environment.held) = (state, [])
    }

    // MARK: Builds

    private func build(_ environment: Environment, _ poller: borrowing Poller, now: Instant) {
        guard let python = configuration.python else {
            return fail(environment, "it has no Python", now: now)
        }
        (environment.state, environment.notes, environment.errors) = (.building, [], [])
        do {
            let keeper = try EnvironmentKeeper(
                environment.request, python: python, bridge: configuration.bridge)
            try poller.watch(keeper.socket.rawValue, token: Token.packages)
            environment.keeper = keeper
        } catch {
            fail(environment, "\(error)", now: now)
        }
    }

    /// A keeper has written something, or has ended.
    func readKeepers(_ poller: borrowing Poller, now: Instant) {
        for environment in all {
            guard let keeper = environment.keeper else { continue }
            for (word, printed) in keeper.read() {
                let text = printed.withoutSecrets
                switch word {
                case "ready":
                    environment.folder = printed
                    settle(environment, as: .ready)
                case "local": keeper.hasLocalFiles = true
                // These are cleaned together, since a secret may go on in the next line.
                case "error": environment.errors.append(printed)
                case "note":
                    environment.notes.append(text)
                    tell(environment.sessions.values, "note \(text)")
                default:
                    logger.info("packages", metadata: ["progress": "\(text)"])
                    tell(environment.sessions.values, "progress worker \(configuration.name): \(text)")
                }
            }
            guard keeper.hasEnded else { continue }
            if environment.errors.isEmpty {
                setBack(
                    environment, "the installation was killed or has crashed. \(keeper.lastOutput)",
                    poller, now: now)
            } else {
                fail(environment, environment.errors.joined(separator: "\n"), now: now)
            }
        }
    }

    /// The environment is looked at again, and built if it is not there.
    private func setBack(
        _ environment: Environment, _ why: String, counts: Bool = true, _ poller: borrowing Poller,
        now: Instant
    ) {
        outputs.append(.setBack(environment.request))
        if case .failed = environment.state { return }
        if counts { environment.setbacks += 1 }
        guard environment.setbacks < Limits.environmentSetbacksMax else {
            return fail(environment, why, now: now)
        }
        environment.keeper = nil
        build(environment, poller, now: now)
    }

    private func fail(_ environment: Environment, _ printed: String, now: Instant) {
        let why = printed.withoutSecrets
        logger.warning("packages cannot be installed", metadata: ["why": "\(why)"])
        let words =
            "the packages cannot be installed on worker \(configuration.name) "
            + "(host \(hostName())): \(why)"
        (environment.keeper, environment.setbacks) = (nil, 0)
        settle(environment, as: .failed(words, until: now + Limits.environmentFailureKept))
    }

    private func tell(_ sessions: some Sequence<SessionID>, _ line: String) {
        guard link.takesReports else { return }
        for session in sessions {
            var writer = ByteWriter()
            writer.uint64(session.rawValue)
            writer.text(line)
            link.outgoing.write(ServiceMessage(service: Self.service, writer.bytes))
        }
    }

    // MARK: Executors

    func folder(of request: [UInt8]) -> String? { all.first { $0.request == request }?.folder }

    func executorReady(with request: [UInt8]) {
        for environment in all where environment.request == request { environment.setbacks = 0 }
    }

    /// Several executors may fail for one cause, which counts once.
    /// - Parameter counts: false if the cause may lie elsewhere, so that the packages are only checked.
    func executorFailedToStart(
        with request: [UInt8], _ why: String, counts: Bool, _ poller: borrowing Poller, now: Instant
    ) {
        guard let environment = all.first(where: { $0.request == request }) else { return }
        if case .building = environment.state { return }
        setBack(environment, why, counts: counts, poller, now: now)
    }
}
