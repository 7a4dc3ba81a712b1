import TaskModel
import Wire

/// The encoded arguments of one call, and the tasks or nodes whose values they contain.
struct EncodedCall: Sendable {
    /// A submitted task, or one that is not submitted yet, whose value is part of an argument.
    enum Dependency: Sendable {
        case task(TaskHandle)
        case node(GraphNode)
        case object(PythonObject, reader: ExecutorKind)
        case awaited(AwaitedValue, reader: ExecutorKind)
    }

    let encoding: NeutralEncoding
    let dependencies: [Dependency]

    /// The tasks that this call depends on. Throws for nodes, which only `compute` can submit.
    nonisolated(nonsending) func tasks() async throws -> [TaskHandle] {
        var tasks: [TaskHandle] = []
        tasks.reserveCapacity(dependencies.count)
        for dependency in dependencies {
            switch dependency {
            case .task(let handle): tasks.append(try await handle.dependency())
            case .object(let object, let reader): tasks.append(try await object.submitCopy(for: reader))
            case .awaited(let value, let reader): tasks.append(try await value.put(for: reader))
            case .node: throw IsthmusError.misplacedNode
            }
        }
        return tasks
    }
}

struct CallEncoder {
    private let dependencies: NeutralDependencies
    private(set) var positional: [NeutralValue] = []
    private let kind: ExecutorKind

    init(_ function: TaskFunction, forFingerprint: Bool = false) {
        kind = function.kind
        dependencies = NeutralDependencies(
            forHints: function.reachesHints, forFingerprint: forFingerprint, forSwift: kind == .swift)
    }

    /// For one of several calls that share their dependencies.
    init(_ function: TaskFunction, _ dependencies: NeutralDependencies) {
        kind = function.kind
        self.dependencies = dependencies
    }

    mutating func append(_ argument: some Encodable) throws(IsthmusError) {
        // Comparing types is faster than casts that fail.
        if type(of: argument) == BoundArguments.self, let bound = argument as? BoundArguments {
            if let problem = bound.problem { throw problem }
            for argument in bound.positional { try append(argument) }
            return
        }
        positional.append(try encode(argument, "argument \(positional.count + 1)"))
    }

    mutating func finish(
        keywords: [String: any Encodable & Sendable] = [:]
    ) throws(IsthmusError) -> EncodedCall {
        try finish(call(keywords: keywords))
    }

    /// The arguments before they become bytes.
    func call(keywords: [String: any Encodable & Sendable]) throws(IsthmusError) -> NeutralValue {
        .call(positional, try named(keywords))
    }

    /// The arguments of a call that the cluster stores. It outlives this client's tasks, so it waits for the
    /// tasks, steps and jobs among its arguments, and contains their values.
    nonisolated(nonsending) func storedCall(keywords: [String: any Encodable & Sendable]) async throws
        -> NeutralValue
    {
        let call = try call(keywords: keywords)
        var values: [NeutralValue] = []
        for owner in dependencies.owners { values.append(try await storedValue(of: owner)) }
        return values.isEmpty ? call : call.filled(with: values)
    }

    nonisolated(nonsending) func finishStored(keywords: [String: any Encodable & Sendable]) async throws
        -> NeutralEncoding
    {
        try EncodedCall(try await storedCall(keywords: keywords), NeutralDependencies(), for: kind).encoding
    }

    nonisolated(nonsending) private func storedValue(of owner: (any AnyObject & Sendable)?) async throws
        -> NeutralValue
    {
        if let awaited = owner as? AwaitedValue {
            return dependencies.isForFingerprint ? .string(awaited.name) : try await awaited.read(kind)
        }
        guard let task = owner as? TaskHandle else {
            throw IsthmusError.argumentNotEncodable(
                path: "", problem: "a stored call outlives the handles and nodes of this client: pass a value"
            )
        }
        switch await task.value() {
        case .failed(let error): throw error
        case .interrupted: throw CancellationError()
        case .outcome(let outcome):
            guard dependencies.isForFingerprint else {
                return try outcome.argument(for: kind, of: task.entry)
            }
            // Equal records may have different pickles.
            return try outcome.neutralValue(of: task.entry).replacing {
                if case .origin = $0 { .null } else { nil }
            }
        }
    }

    func finish(_ call: NeutralValue) throws(IsthmusError) -> EncodedCall {
        try EncodedCall(call, dependencies, for: kind)
    }

    /// - Parameter areLists: whether the arguments for a batched method are lists already.
    mutating func finish(
        _ keywords: [String: any Encodable & Sendable], for kind: CallKind, areLists: Bool = false,
        listSettings: [String] = []
    ) throws(IsthmusError) -> PoolArguments {
        try PoolArguments(
            positional, try named(keywords), dependencies, for: kind, areLists: areLists,
            listSettings: listSettings)
    }

    /// How many of the arguments are lists or arrays.
    func listCount(_ keywords: [String: any Encodable & Sendable]) throws(IsthmusError) -> Int {
        (positional + (try named(keywords)).map(\.value)).count { value in
            switch value {
            case .array, .ndArray: true
            default: false
            }
        }
    }

    private func named(_ keywords: [String: any Encodable & Sendable]) throws(IsthmusError) -> [NeutralPair] {
        var named: [NeutralPair] = []
        for (name, argument) in keywords.sorted(by: { $0.key < $1.key }) {
            named.append(NeutralPair(.string(name), try encode(argument, "argument \(name)")))
        }
        return named
    }

    /// Encodes the value of `put`. Nil if it contains tasks, whose values only an executor can insert.
    func value(_ value: some Encodable) throws(IsthmusError) -> NeutralEncoding? {
        let neutral = try encode(value, "the value of put")
        guard dependencies.tasks.isEmpty else { return nil }
        do {
            return try NeutralEncoding(payload: neutral)
        } catch {
            throw .limit("the value of put cannot be sent: \(error)")
        }
    }

    private func encode(_ argument: some Encodable, _ place: String) throws(IsthmusError) -> NeutralValue {
        do {
            return try NeutralValue(encoding: argument, dependencies: dependencies)
        } catch {
            throw .argumentNotEncodable(
                path: error.path.isEmpty ? place : "\(place), \(error.path)", problem: error.problem)
        }
    }
}

extension NeutralValue {
    /// The arguments of a task.
    static func call(_ positional: [NeutralValue], _ named: [NeutralPair]) -> NeutralValue {
        if named.isEmpty { return .array(positional) }
        return .map([
            NeutralPair(.string("args"), .array(positional)), NeutralPair(.string("kwargs"), .map(named)),
        ])
    }
}

extension IsthmusError {
    static let misplacedNode = IsthmusError.argumentNotEncodable(
        path: "", problem: "a TaskNode is an argument of other nodes; submit it with compute")
}

extension EncodedCall {
    static func check(dependencies count: Int) throws(IsthmusError) {
        guard count <= Limits.dependenciesPerTaskMax else {
            throw .limit(
                "the arguments contain \(count) tasks, at most "
                    + "\(Limits.dependenciesPerTaskMax) are allowed: gather them in several steps")
        }
    }

    init(_ call: NeutralValue, _ dependencies: NeutralDependencies, for kind: ExecutorKind)
        throws(IsthmusError)
    {
        try Self.check(dependencies: dependencies.tasks.count)
        do {
            encoding = try NeutralEncoding(payload: call)
        } catch {
            throw .limit("the arguments cannot be sent: \(error)")
        }
        self.dependencies = try dependencies.owners.map { owner throws(IsthmusError) in
            switch owner {
            case let handle as TaskHandle: return .task(handle)
            case let node as GraphNode: return .node(node)
            case let value as AwaitedValue: return .awaited(value, reader: kind)
            case let placeholder as PythonPlaceholder:
                switch placeholder.content {
                case .object(let object), .instance(let object): return .object(object, reader: kind)
                case .function, .built:
                    throw .argumentNotEncodable(path: "", problem: PythonFunction.misplaced)
                }
            default: preconditionFailure("only tasks, nodes and handles are dependencies")
            }
        }
    }
}

/// A function that each executor calls once, before it runs its first task of a client.
///
///     let client = try await Client.makeEmbedded(
///         initializer: TaskInitializer(.python("os:putenv"), "MODEL", "large"))
///
/// If the initializer raises or throws in an executor, every task that the client runs in an executor of
/// the same language fails with `IsthmusError.initializerFailed`.
public struct TaskInitializer: Sendable {
    let function: TaskFunction
    let arguments: EncodedCall

    init(_ function: TaskFunction, call: EncodedCall) {
        self.function = function
        arguments = call
    }

    /// Encodes the arguments in the same way as `submit`.
    ///
    /// - Throws: `IsthmusError.argumentNotEncodable`, `limit`, or `invalidFunction` for a command.
    public init<each Argument: Encodable>(
        _ function: TaskFunction, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:]
    ) throws {
        guard function.kind != .command else {
            throw IsthmusError.invalidFunction(
                "a command is no initializer: submit it, or call it from a function")
        }
        var call = CallEncoder(function)
        for argument in repeat each arguments { try call.append(argument) }
        self.function = function
        self.arguments = try call.finish(keywords: keywords)
        guard self.arguments.dependencies.isEmpty else {
            throw IsthmusError.argumentNotEncodable(
                path: "",
                problem: "an initializer runs before all tasks and takes no task as an argument, "
                    + "and no Python object")
        }
    }
}
