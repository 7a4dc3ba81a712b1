import ExecutorRuntime
import TaskModel
import Wire

/// What a session has shipped for its Python tasks. A Swift executor keeps it, so that the tasks which its
/// functions submit have the same.
struct InheritedCode: Sendable {
    var files: [String: CodeFiles.File] = [:]
    var hasWorkingDirectory = false
    var environment: [String: String] = [:]
    var packages: String?
    /// The number of the program whose executors run these tasks.
    var program: UInt64
    /// The session, and those from which it descends. They share their folder.
    var family: Set<UInt64> = []
    /// Its initializer in either language, and the encoded arguments.
    var initializer: TaskFunction?
    var initializerArguments: [UInt8] = []
    /// Why a part of it is unknown.
    var problem: String?

    private static let bySession = ClientMutex<[SessionID: InheritedCode]>([:])

    static func of(_ session: SessionID) -> InheritedCode {
        bySession.withLock { $0[session] } ?? InheritedCode(program: session.rawValue)
    }

    /// Takes a Python setup: the one that brings the code, or the initializer.
    static func take(_ setup: ReceivedSetup, calling function: ReceivedFunction) {
        var code = of(setup.session)
        let start = function.record.bytes(of: function.definition).prefix(96)
        do {
            if CodeSetupName.prefixes.contains(where: { start.contains($0.utf8) }) {
                var decoder = CallDecoder(setup)
                try code.add(try decoder.arguments(), of: setup.session)
            } else {
                try code.keepPythonInitializer(function, setup)
            }
        } catch {
            code.problem = "\(error)"
        }
        forget(setup.session)
        bySession.withLock { $0[setup.session] = code }
    }

    static func keep(initializer name: String, _ setup: ReceivedSetup) {
        var code = of(setup.session)
        code.initializer = .swift(name)
        code.initializerArguments = setup.record.bytes(of: setup.arguments)
        bySession.withLock { $0[setup.session] = code }
    }

    static func forget(_ session: SessionID) {
        bySession.withLock { $0[session] = nil }
        ClientsOfTasks.retire(madeFor: session)
    }

    func makeInitializer() throws -> TaskInitializer? {
        guard let initializer else { return nil }
        let encoding = try NeutralEncoding(payload: try NeutralValue(viewing: .array(initializerArguments)))
        return TaskInitializer(initializer, call: EncodedCall(encoding: encoding, dependencies: []))
    }

    /// Whether one client can submit the tasks of both.
    func isShared(with other: InheritedCode) -> Bool {
        program == other.program && problem == other.problem && packages == other.packages
            && environment == other.environment && hasWorkingDirectory == other.hasWorkingDirectory
            && files == other.files && initializer == other.initializer
            && initializerArguments == other.initializerArguments
    }

    /// The initializer may be a pickle, so its bytes become arguments of a function that loads them.
    private mutating func keepPythonInitializer(_ function: ReceivedFunction, _ setup: ReceivedSetup) throws {
        func whole(_ payload: ReceivedPayload, of record: ReceivedRecord) -> NeutralValue {
            let buffers = record.buffers(of: payload).map { NeutralValue.bytes($0.copy()) }
            return .array([
                NeutralValue(payload.codec.rawValue), .bytes(record.bytes(of: payload)), .array(buffers),
            ])
        }
        let inherit = TaskFunction(
            form: .importPath("isthmus_bridge.tasks.setup:inherit"), keepsResult: false)
        initializer = inherit
        let isInherited = try function.record.bytes(of: function.definition) == inherit.definition()
        if isInherited, setup.arguments.codec == .neutral {
            initializerArguments = setup.record.bytes(of: setup.arguments)
            return
        }
        initializerArguments = try NeutralValue.array([
            NeutralValue(setup.session.rawValue), whole(function.definition, of: function.record),
            whole(setup.arguments, of: setup.record),
        ]).encoded()
    }

    private mutating func add(_ call: CallArguments, of session: SessionID) throws {
        func read<Value: Decodable & Sendable>(_ name: String, or absent: Value) throws -> Value {
            try call.keywords.first { $0.name == name }?.value.decoded(as: Value.self) ?? absent
        }
        let opening = "isthmus-code/1 packages "
        if let mark = call.positional.first?.string, mark.hasPrefix(opening) {
            packages = String(mark.dropFirst(opening.count).dropLast())
        }
        for name in try read("removed", or: [String]()) { files[name] = nil }
        let programs = Set(try read("executable", or: [String]()))
        for (name, content) in try read("files", or: [String: [UInt8]]()) {
            files[name] = CodeFiles.File(content: content, isExecutable: programs.contains(name))
        }
        hasWorkingDirectory = try read("has_working_dir", or: hasWorkingDirectory)
        environment.merge(try read("env", or: [String: String]())) { _, new in new }
        let restart = try read("restart", or: UInt64(0))
        program = try read("program", or: session.rawValue &+ restart)
        family.formUnion(try read("inherited", or: [[UInt64]]()).compactMap(\.first))
    }
}
