/// One call in the code that `isthmus bindings` writes. Programs use that code, and not this type.
///
/// Generated files are committed and outlive a release, so this is as stable as any other public API.
public struct PythonBinding {
    /// A Python module, and how its functions are run.
    struct Module: Sendable {
        let name: String
        let client: Client
        let options: TaskOptions
        let interpreter: PythonInterpreter

        /// Starts nothing. The client's interpreter is used only if no options would be lost.
        init(_ name: String, _ client: Client, _ options: TaskOptions, _ interpreter: PythonInterpreter?) {
            (self.name, self.client, self.options) = (name, client, options)
            self.interpreter =
                interpreter
                ?? (options == TaskOptions() ? client.python : client.makeInterpreter(options: options))
        }
    }

    /// What is done with an object in an interpreter. For an actor, each of these is a call.
    enum Action {
        case call
        case get(String)
        case set(String)
    }

    let name: String
    var action = Action.call
    var positional: [Any?] = []
    var keywords: [(String, Any?)] = []

    /// A call of a function, a class or a method.
    public init(_ name: String, _ arguments: [Argument]) {
        self.name = name
        // Comparing types is faster than casts that fail.
        func isOmitted(_ value: Any?) -> Bool {
            value.map { type(of: $0) != TaskArgument.self && $0 is Omitted } ?? false
        }
        positional.reserveCapacity(arguments.count)
        for (keyword, value) in arguments.lazy.flatMap({ $0.entries }) {
            if let keyword {
                if !isOmitted(value) { keywords.append((keyword, value)) }
            } else {
                positional.append(value)
            }
        }
        while let last = positional.last, isOmitted(last) { positional.removeLast() }
    }

    /// The reading of a property.
    public init(property: String) { self.init("__getattribute__", [.pass(property)]) }

    /// Runs a function as a task, and waits for its value.
    nonisolated(nonsending) func result<Value: Decodable & Sendable>(
        _ type: Value.Type, in module: Module, _ options: TaskOptions?
    ) async throws -> Value {
        try await submit(function(in: module.name), module.client, options ?? module.options)
    }

    /// Calls a method of an actor, and waits for its value.
    nonisolated(nonsending) func result<Value: Decodable & Sendable>(
        _ type: Value.Type, in actor: RemoteActor, _ options: TaskOptions?, isOneInput: Bool = false,
        listSettings: [String] = []
    ) async throws -> Value {
        let options = options ?? TaskOptions()
        let submission = try actor.submission(of: name, options)
        var encoder = CallEncoder(submission.function)
        for argument in try [name] + listed() { try encoder.append(argument) }
        let handle = try await actor.submit(
            submission, options, &encoder, named(), areLists: true, isOneInput: isOneInput,
            listSettings: listSettings)
        return try await RemoteTask<Value>(handle: handle).value
    }

    /// Calls an attribute of an object, and returns the value of the result.
    nonisolated(nonsending) func result<Value: Decodable & Sendable>(
        _ type: Value.Type, in object: PythonObject
    ) async throws -> Value {
        try await object.callAttribute(name, arguments: positional, keywords: keywords, as: type)
    }

    /// Calls an attribute of an object, and returns the handle of the result.
    nonisolated(nonsending) func object(in object: PythonObject) async throws -> PythonObject {
        try await object.callAttribute(name, arguments: positional, keywords: keywords)
    }

    /// Runs a generator as a task.
    nonisolated(nonsending) func items<Item>(
        in module: Module, _ options: TaskOptions?
    ) async throws -> RemoteStream<Item> {
        try await module.client.startStream(
            function(in: module.name), listed(), named(), resumes: false, options: options ?? module.options)
    }

    /// Calls a generator of an actor.
    nonisolated(nonsending) func items<Item>(
        in actor: RemoteActor, _ options: TaskOptions?
    ) async throws -> RemoteStream<Item> {
        try await actor.startStream(
            name, listed(), named(), resumes: nil, options: options ?? TaskOptions())
    }

    /// Each item is made when it is asked for.
    static func stream<Item: Sendable>(
        of items: PythonObject, _ read: @escaping @Sendable (PythonObject) async throws -> Item
    ) async throws -> AsyncThrowingStream<Item, any Error> {
        let iterator = try await items.perform(.verb("iterate"), [items]).object()
        return AsyncThrowingStream {
            let reply = try await iterator.perform(.verb("advance"), [iterator])
            return reply.kind == .exhausted ? .none : .some(try await read(reply.object()))
        }
    }

    /// Makes an actor of a class.
    nonisolated(nonsending) public func actor(
        of module: String, _ client: Client, _ options: ActorOptions
    ) async throws -> RemoteActor {
        let constructor = function(in: module)
        return try await client.createActor(constructor, encoded(for: constructor), options)
    }

    func function(in module: String) -> TaskFunction { .python("\(module):\(name)", hints: true) }

    nonisolated(nonsending) private func submit<Value: Decodable & Sendable>(
        _ function: TaskFunction, _ client: Client, _ options: TaskOptions
    ) async throws -> Value {
        let call = try encoded(for: function)
        let handle = try await client.lease.session.submit(
            function, options, call.encoding, dependencies: try call.tasks(), lease: client.lease)
        return try await RemoteTask<Value>(handle: handle).value
    }

    private func encoded(for function: TaskFunction) throws -> EncodedCall {
        var encoder = CallEncoder(function)
        for argument in try listed() { try encoder.append(argument) }
        return try encoder.finish(keywords: named())
    }

    func listed() throws(IsthmusError) -> [any Encodable & Sendable] { try positional.map(Self.typed) }

    func named() throws(IsthmusError) -> [String: any Encodable & Sendable] {
        var named: [String: any Encodable & Sendable] = [:]
        for (keyword, value) in keywords
        where named.updateValue(try Self.typed(value), forKey: keyword) != nil {
            throw IsthmusError.argumentNotEncodable(path: "argument \(keyword)", problem: "it is given twice")
        }
        return named
    }

    private static func typed(_ value: Any?) throws(IsthmusError) -> any Encodable & Sendable {
        if let argument = value as? TaskArgument { return argument.content }
        if value is Omitted { return Omitted() }
        throw IsthmusError.argumentNotEncodable(
            path: "", problem: "only an interpreter takes arguments of any type")
    }
}
