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

    private enum State {
        case unbuilt
        case building
        case ready
        case failed(String, until: Instant)
    }

    private final class Environment {
        let id: EnvironmentID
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

        init(_ id: EnvironmentID, _ request: [UInt8]) {
            self.id = id
            self.request = request
        }
    }

    /// Whether this scheduler has asked for progress. An older one may not even know the record.
    var isWatched = false
    private(set) var wakeUp = Instant.distantFuture
    private var all: [Environment] = []
    private var lastID = EnvironmentID.own

    var isInUse: Bool { !all.isEmpty }

    // MARK: Sessions

    /// Notes what a session asks for, if this setup has packages.
    func take(setup record: Record, of frame: ReceivedFrame, session: SessionID, _ loop: WorkerLoop)
        throws(WireError)
    {
        guard let request = try Self.request(in: record, of: frame) else { return }
        let environment = all.first { $0.request == request } ?? add(request)
        environment.sessions[loop.definitions.session(session)] = session
        environment.endsAt = .distantFuture
        // Whoever tries again may have mended the cause.
        if case .failed = environment.state { environment.state = .unbuilt }
        for note in environment.notes { tell([session], "note \(note)", loop) }
    }

    private func add(_ request: [UInt8]) -> Environment {
        lastID = lastID.next
        let environment = Environment(lastID, request)
        all.append(environment)
        return environment
    }

    /// It is a line in the first argument, a text whose bytes are in one piece in both codecs.
    private static func request(in record: Record, of frame: ReceivedFrame) throws(WireError) -> [UInt8]? {
        let payload = try frame.withBytes(of: 0) { (bytes) throws(WireError) in
            var reader = ByteReader(bytes, at: record.bodyStart)
            try reader.skip(16, "session and function")
            return try reader.payload()
        }
        let isAttached = payload.form == .attached && record.attachments > 0
        return frame.withBytes(of: isAttached ? 1 + record.firstAttachment : 0) { bytes -> [UInt8]? in
            let start = isAttached ? 0 : payload.inlineStart
            let whole = start..<(isAttached ? bytes.byteCount : start + payload.inlineCount)
            let (head, mark) = (bytes.copied(whole.prefix(64)), Array("isthmus-code/1 packages ".utf8))
            guard let place = head.indices.first(where: { head[$0...].starts(with: mark) }) else {
                return nil
            }
            return Array(
                bytes.copied(whole.dropFirst(place + mark.count)).prefix { $0 != UInt8(ascii: "\n") })
        }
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

    /// Ends the builds and executors that nobody needs.
    func endUnused(_ loop: WorkerLoop) {
        let unused = all.filter { $0.endsAt <= loop.now }.map(\.id)
        for case let process? in loop.processes where unused.contains(process.environment) {
            guard process.status == nil else { continue }
            loop.core.absorb(.executorOutdated(process.index), now: loop.now, into: &loop.actions)
        }
        all.removeAll { unused.contains($0.id) }
        wakeUp = all.map(\.endsAt).min() ?? .distantFuture
    }

    // MARK: Attempts

    /// Gives the attempt its environment. Returns true if it was kept for later, or has been answered.
    func holds(_ attempt: inout AssignedAttempt, _ loop: WorkerLoop) -> Bool {
        let order = attempt.order
        // A guest runs in the environment of its host.
        guard order.kind == .python, order.host == nil else { return false }
        let row = loop.definitions.session(order.id.task.session)
        guard let environment = all.first(where: { $0.sessions[row] != nil }) else { return false }
        attempt.order.environment = environment.id
        switch environment.state {
        case .ready: return false
        case .failed(let words, let until) where loop.now < until:
            loop.link.conclude(order.id, .lost, .initializerFailed, words)
        case .unbuilt, .building, .failed:
            guard !loop.stage.isDraining else {
                loop.link.giveBack(order.id)
                return true
            }
            loop.definitions.retain(order.function)
            environment.held.append(attempt)
            if environment.keeper == nil { build(environment, loop) }
        }
        return true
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

    private func settle(_ environment: Environment, as state: State, _ loop: WorkerLoop) {
        let held = environment.held
        (environment.state, environment.held) = (state, [])
        for attempt in held {
            do { try loop.clear(attempt) } catch {
                loop.link.conclude(attempt.order.id, .lost, .malformed, "\(error)")
            }
            loop.definitions.release(attempt.order.function)
        }
    }

    // MARK: Builds

    private func build(_ environment: Environment, _ loop: WorkerLoop) {
        guard let python = loop.configuration.python else {
            return fail(environment, "it has no Python", loop)
        }
        (environment.state, environment.notes, environment.errors) = (.building, [], [])
        do {
            let keeper = try EnvironmentKeeper(
                environment.request, python: python, bridge: loop.configuration.bridge)
            try loop.poller.watch(keeper.socket.rawValue, token: Token.packages)
            environment.keeper = keeper
        } catch {
            fail(environment, "\(error)", loop)
        }
    }

    /// A keeper has written something, or has ended.
    func readKeepers(_ loop: WorkerLoop) {
        for environment in all {
            guard let keeper = environment.keeper else { continue }
            for (word, text) in keeper.read() {
                switch word {
                case "ready":
                    environment.folder = text
                    settle(environment, as: .ready, loop)
                case "error": environment.errors.append(text)
                case "note":
                    environment.notes.append(text)
                    tell(environment.sessions.values, "note \(text)", loop)
                default:
                    loop.logger.info("packages", metadata: ["progress": "\(text)"])
                    tell(
                        environment.sessions.values, "progress worker \(loop.configuration.name): \(text)",
                        loop)
                }
            }
            guard keeper.hasEnded else { continue }
            if environment.errors.isEmpty {
                setBack(
                    environment.id, "the installation was killed or has crashed. \(keeper.lastOutput)", loop)
            } else {
                fail(environment, environment.errors.joined(separator: "\n"), loop)
            }
        }
    }

    /// The environment is looked at again, and built if it is not there. The core's attempts come back here
    /// by way of the scheduler.
    private func setBack(_ id: EnvironmentID, _ why: String, _ loop: WorkerLoop) {
        guard let environment = all.first(where: { $0.id == id }) else { return }
        for handle in loop.core.queued(for: id) {
            loop.core.absorb(.retractRequested(handle), now: loop.now, into: &loop.actions)
        }
        if case .failed = environment.state { return }
        environment.setbacks += 1
        guard environment.setbacks < Limits.environmentSetbacksMax else {
            return fail(environment, why, loop)
        }
        environment.keeper = nil
        build(environment, loop)
    }

    private func fail(_ environment: Environment, _ why: String, _ loop: WorkerLoop) {
        loop.logger.warning("packages cannot be installed", metadata: ["why": "\(why)"])
        // By their beginning, the scheduler knows to try another worker, and a Python client to go on.
        let words =
            "the packages cannot be installed on worker \(loop.configuration.name) "
            + "(host \(hostName())): \(why)"
        (environment.keeper, environment.setbacks) = (nil, 0)
        settle(environment, as: .failed(words, until: loop.now + Limits.environmentFailureKept), loop)
    }

    private func tell(_ sessions: some Sequence<SessionID>, _ line: String, _ loop: WorkerLoop) {
        guard isWatched, loop.link.takesReports else { return }
        for session in sessions {
            var writer = ByteWriter()
            writer.uint64(session.rawValue)
            writer.text(line)
            loop.link.outgoing.write(ServiceMessage(service: Self.service, writer.bytes))
        }
    }

    // MARK: Executors

    func commandLine(_ usual: ExecutorCommandLine, in id: EnvironmentID) -> ExecutorCommandLine {
        all.first { $0.id == id }.map { usual.inEnvironment(at: $0.folder) } ?? usual
    }

    func executorReady(_ process: ExecutorProcess) {
        for environment in all where environment.id == process.environment { environment.setbacks = 0 }
    }

    /// Several executors may fail for one cause, which counts once.
    func executorFailedToStart(in id: EnvironmentID, _ why: String, _ loop: WorkerLoop) {
        if case .building? = all.first(where: { $0.id == id })?.state { return }
        setBack(id, why, loop)
    }
}
