import TaskModel
import Wire

// The same as those of the Python client.
extension Limits {
    /// The files that restarts have sent are kept until the session ends.
    static let sentCodeBytesMax = 2 * codeBytesMax
    /// Each restart is a setup, of which a session may have `setupsPerSessionMax`.
    static let executorRestartsMax = 1_000
    /// Linux starts no program with a longer variable.
    static let shippedVariableBytesMax = 128 << 10
}

/// The files of a session at one time.
struct ShippedCode: Sendable {
    /// The number of the restart that has sent them; 0 for those with which the session has begun.
    let restart: Int
    let files: [String: CodeFiles.File]
}

/// The code, environment and restarts of one session, and the setups that bring them to Python executors.
/// `isthmus_bridge.runtime.shipping.sessions.set_up` describes their arguments.
final class Shipment: Sendable {
    private struct State {
        var files: [String: CodeFiles.File] = [:]
        /// The sessions from which this one descends, and whose folders it shares.
        var inherited: Set<UInt64> = []
        /// The number of the program that it belongs to, unless it is a program of its own.
        var program: UInt64?
        var session: UInt64 = 0
        var restarts = 0
        var sentBytes = 0
        /// The service and the name of each served queue and schedule that it has defined.
        var served: Set<[String]> = []
        var enqueued: (restarts: Int, code: EncodedValue, digest: [UInt8])?
    }

    let maxTasks: Int?
    /// The text of a `PackageRequest`.
    let packages: String?
    private let sources: CodeFiles
    private let environment: [String: String]
    private let state: ClientMutex<State>

    private init(
        _ sources: CodeFiles, _ environment: [String: String], _ maxTasks: Int?, _ state: State,
        packages: String? = nil
    ) {
        self.packages = packages
        self.sources = sources
        self.environment = environment
        self.maxTasks = maxTasks
        self.state = ClientMutex(state)
    }

    /// That of a client which brings nothing.
    convenience init() { self.init(CodeFiles(), [:], nil, State()) }

    /// That of the client inside a task.
    convenience init(_ code: InheritedCode, of session: SessionID) {
        let state = State(
            files: code.files, inherited: code.family.union([session.rawValue]), program: code.program)
        self.init(CodeFiles(inherited: code), code.environment, nil, state, packages: code.packages)
    }

    convenience init(
        _ modules: [String], _ workingDirectory: String?, _ environment: [String: String], maxTasks: Int?,
        packages: [String], project: String?, moduleFolder: String? = nil
    ) throws(IsthmusError) {
        if let maxTasks, maxTasks < 1 { throw .invalidOptions("maxTasksPerChild must be at least 1") }
        // The messages show no values, which may be secrets.
        for (name, value) in environment {
            if name.isEmpty || name.utf8.contains(UInt8(ascii: "=")) || (name + value).utf8.contains(0) {
                throw .invalidOptions(
                    "environment: \"\(name)\" cannot be set: a name is not empty and has no '=', "
                        + "and no NUL occurs")
            }
            if name.utf8.count + 1 + value.utf8.count >= Limits.shippedVariableBytesMax {
                throw .invalidOptions(
                    "environment: \"\(name)\" has \(Limits.shippedVariableBytesMax >> 10) KiB or more: "
                        + "send it as a file")
            }
        }
        var sources = try CodeFiles(modules: modules, workingDirectory: workingDirectory)
        if let moduleFolder { try sources.add(moduleFolder: moduleFolder) }
        self.init(
            sources, environment, maxTasks, State(files: try sources.read()),
            packages: try PackageRequest.text(
                packages, project: project, shipped: modules + [workingDirectory].compactMap { $0 }))
    }

    /// The present state, so that a detached client has what its parent has now.
    /// - Parameter files: in place of the present ones.
    func forNewSession(files: [String: CodeFiles.File]? = nil) -> Shipment {
        let old = state.withLock { $0 }
        let hasFolder = !old.files.isEmpty || sources.hasWorkingDirectory
        var new = State(files: files ?? old.files, inherited: old.inherited)
        if old.session == 0 {
            new.program = old.program
        } else {
            // The batches of one program share their executors.
            let program = old.restarts == 0 ? old.program : nil
            new.program = (program ?? old.session &+ UInt64(old.restarts)) &+ (1 << 32)
            if hasFolder { new.inherited.insert(old.session) }
        }
        return Shipment(sources, environment, maxTasks, new, packages: packages)
    }

    /// The first setup of a session, which must come before its initializer; nil if it needs none.
    func begin(_ session: SessionID) throws(IsthmusError) -> TaskInitializer? {
        let now = state.withLock { state in
            state.session = session.rawValue
            state.sentBytes = Self.size(state.files)
            return state
        }
        let isNeeded = hasCode || !environment.isEmpty || maxTasks != nil || now.program != nil
        return isNeeded ? try wholeSetup(now) : nil
    }

    var code: ShippedCode { state.withLock { ShippedCode(restart: $0.restarts, files: $0.files) } }

    /// An engine gets modules, but no working directory.
    var needsOwnWorkers: Bool { sources.hasWorkingDirectory }

    var hasCode: Bool { packages != nil || needsOwnWorkers || state.withLock { !$0.files.isEmpty } }

    /// The arguments of the setup that gives a job the present code, with their digest.
    /// They are made once for each restart, because each `enqueue` asks for them.
    func forJob(of session: ClientSession) throws(IsthmusError) -> (code: EncodedValue, digest: [UInt8]) {
        let (restarts, known) = state.withLock { ($0.restarts, $0.enqueued) }
        if let known, known.restarts == restarts { return (known.code, known.digest) }
        var now = state.withLock { $0 }
        // Equal jobs of different clients have equal arguments, and share their executors.
        var version: [UInt8] = restarts == 0 ? [] : Array("\(now.session) \(restarts)".utf8)
        if let initializer = session.initializer {
            version += try initializer.function.definition()
            version += initializer.arguments.encoding.joined()
        }
        now.inherited = []
        now.program = blake2b128(version).prefix(8).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        let bytes = try wholeSetup(now).arguments.encoding.joined()
        let digest = blake2b128(bytes)
        let code = Self.payload(of: bytes, named: digest.hexadecimal, in: session)
        state.withLock { $0.enqueued = (restarts, code, digest) }
        return (code, digest)
    }

    /// Large code is sent ahead, and the scheduler keeps it once for all functions that have its name.
    private static func payload(of code: [UInt8], named name: String, in session: ClientSession)
        -> EncodedValue
    {
        guard code.count > Limits.inlineCodeBytesMax else { return EncodedValue(.neutral, code) }
        let endpoint = ServiceEndpoint(session, "code", name, isOfTasks: false)
        for offset in stride(from: 0, to: code.count, by: Limits.codePieceBytes) {
            let piece = EncodedValue(.neutral, Array(code[offset...].prefix(Limits.codePieceBytes)))
            endpoint.change(
                "put", ["offset": NeutralValue(offset), "size": NeutralValue(code.count)], [piece])
        }
        return EncodedValue(.raw, Array(name.utf8))
    }

    private func wholeSetup(_ now: State) throws(IsthmusError) -> TaskInitializer {
        var keywords: [String: any Encodable & Sendable] = [
            "has_working_dir": sources.hasWorkingDirectory, "env": environment, "max_tasks": maxTasks ?? 0,
            "inherited": now.inherited.sorted().map { [$0] },
        ]
        if let program = now.program { keywords["program"] = program }
        return try Self.setup(now.files, keywords, packages: packages)
    }

    /// The session has defined this served queue or schedule, which then follows its restarts.
    func noteServed(_ name: String, by service: String) {
        state.withLock { _ = $0.served.insert([service, name]) }
    }

    /// Reads the files again, and asks for new executors. If this throws, everything stays as it was.
    /// - Parameter files: in place of those that would be read.
    func restart(in session: ClientSession, with files: [String: CodeFiles.File]? = nil) throws(IsthmusError)
    {
        try state.withLock { state throws(IsthmusError) in
            let before = state.files
            let now = if let files { files } else { try sources.read() }
            let changed = now.filter { before[$0.key] != $0.value }
            let (number, sent) = (state.restarts + 1, state.sentBytes + Self.size(changed))
            guard number <= Limits.executorRestartsMax, sent <= Limits.sentCodeBytesMax else {
                throw .limit(
                    "a client can restart its executors \(Limits.executorRestartsMax) times and send "
                        + "\(Limits.sentCodeBytesMax >> 20) MiB of code in all; this would be "
                        + "restart \(number), with \(sent) bytes: create a new client")
            }
            let removed = before.keys.filter { now[$0] == nil }
            try session.add(try Self.setup(changed, ["removed": removed, "restart": number]))
            (state.files, state.restarts, state.sentBytes) = (now, number, sent)
        }
        for served in state.withLock({ $0.served }) {
            let endpoint = ServiceEndpoint(session, served[0], served[1], isOfTasks: false)
            endpoint.change("update_code", [:], [try forJob(of: session).code])
        }
    }

    /// Returns the former files; nil if none has changed, so that nothing was restarted.
    func restartIfChanged(in session: ClientSession) throws(IsthmusError) -> [String: CodeFiles.File]? {
        let (before, now) = (state.withLock { $0.files }, try sources.read())
        if before == now { return nil }
        try restart(in: session, with: now)
        return before
    }

    private static func setup(
        _ files: [String: CodeFiles.File], _ more: [String: any Encodable & Sendable], packages: String? = nil
    ) throws(IsthmusError) -> TaskInitializer {
        var keywords = more
        let format = "isthmus-code/1" + (packages.map { " packages \($0)\n" } ?? "")
        keywords["files"] = files.mapValues(\.content)
        keywords["executable"] = files.filter(\.value.isExecutable).map(\.key)
        do {
            return try TaskInitializer(
                .python(CodeSetupName.importPath), format, keywords: keywords)
        } catch {
            throw .limit("the code cannot be sent: \(error)")
        }
    }

    private static func size(_ files: [String: CodeFiles.File]) -> Int {
        files.values.reduce(0) { $0 + $1.content.count }
    }
}

extension Client {
    /// Runs the Python tasks that are submitted from now on in new processes, so that edited modules count.
    ///
    /// `pythonModules` and `workingDirectory` are read again, also for the served queues and schedules that
    /// this client has defined. This does not wait. Running tasks, actors and jobs that are already enqueued
    /// go on with the code that they have.
    ///
    /// - Throws: `IsthmusError.limit`, `invalidOptions` if a file cannot be read, `closed` or `sessionLost`.
    public func restartExecutors() throws { try settings.shipment.restart(in: lease.session) }
}
