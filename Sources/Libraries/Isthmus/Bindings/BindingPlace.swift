// Where the calls of generated bindings run: in an interpreter, unless the user has asked for a task or an
// actor.

extension PythonBinding {
    /// A module, a class or an instance.
    public struct Place: Sendable {
        fileprivate enum Content {
            /// The name of the module may be followed by a colon and a class.
            case module(Module, runsTasks: Bool)
            case object(PythonObject)
            case actor(RemoteActor)
        }

        fileprivate var content: Content

        /// A module, or `module:Class`. With options, the functions that can be tasks are tasks.
        public init(
            _ path: String, _ client: Client, _ options: TaskOptions?, _ interpreter: PythonInterpreter?
        ) {
            let module = Module(path, client, options ?? TaskOptions(), interpreter)
            content = .module(module, runsTasks: options != nil)
        }

        /// An object in an interpreter.
        public init(_ object: PythonObject) { content = .object(object) }

        /// An object that is an actor.
        public init(_ actor: RemoteActor) { content = .actor(actor) }

        /// Another module with the interpreter and the options of this one.
        public func submodule(_ path: String) -> Place {
            guard case .module(let module, let runsTasks) = content else {
                preconditionFailure("only a module has submodules")
            }
            return Place(path, module.client, runsTasks ? module.options : nil, module.interpreter)
        }

        /// The handle of an instance. Throws if it is an actor.
        public var object: PythonObject {
            get throws {
                if case .object(let object) = content { return object }
                throw IsthmusError.invalidOptions(
                    "this instance is an actor in a process of its own, so it has no handle: make it "
                        + "without ActorOptions")
            }
        }

        /// The actor of an instance. Throws if it is in an interpreter.
        public var actor: RemoteActor {
            get throws {
                if case .actor(let actor) = content { return actor }
                throw IsthmusError.invalidOptions(
                    "this instance is an object in an interpreter, so it has no actor, task options or "
                        + "RemoteStream: make it with `options: ActorOptions()`")
            }
        }

        /// The handle, for which a module is imported.
        public func imported() async throws -> PythonObject {
            guard case .module(let module, _) = content else { return try object }
            let parts = module.name.split(separator: ":")
            let imported = try await module.interpreter.import(String(parts.first ?? ""))
            let names = parts.dropFirst().flatMap { $0.split(separator: ".") }
            return names.reduce(imported) { $0[attribute: String($1)] }
        }

        /// Like `imported`, without a round trip: the call that uses it imports the module.
        fileprivate var target: PythonObject {
            get throws {
                guard case .module(let module, _) = content else { return try object }
                return PythonObject(
                    root: .names(module.interpreter), attributePath: ["import " + module.name])
            }
        }

        fileprivate var runsTasks: Bool {
            switch content {
            case .module(_, let runsTasks): runsTasks
            case .object: false
            case .actor: true
            }
        }
    }

    /// The reading of an attribute.
    public init(get name: String) {
        self.init(property: name)
        action = .get(name)
    }

    /// The assignment of one argument to an attribute.
    public init(set name: String, _ value: [Argument]) {
        self.init("__setattr__", [.pass(name)] + value)
        action = .set(name)
    }

    /// A call of a function whose defaults Python cannot look up, such as a compiled one.
    public init(withoutGaps name: String, _ arguments: [Argument]) throws {
        self.init(name, arguments)
        if let gap = positional.firstIndex(where: { $0 is Omitted }) {
            throw IsthmusError.argumentNotEncodable(
                path: "argument \(gap + 1)",
                problem: "\(name) takes it by position, so give it whenever you give a later one")
        }
    }

    /// The value of a call that may be a task.
    nonisolated(nonsending) public func value<Value: Decodable & Sendable>(
        _ type: Value.Type, at place: Place, _ options: TaskOptions?
    ) async throws -> Value {
        guard options != nil || place.runsTasks else { return try await value(type, at: place) }
        if case .module(let module, _) = place.content { return try await result(type, in: module, options) }
        return try await result(type, in: place.actor, options)
    }

    /// The value of a call that runs where the state of its module or instance is.
    nonisolated(nonsending) public func value<Value: Decodable & Sendable>(
        _ type: Value.Type, at place: Place
    ) async throws -> Value {
        if case .actor(let actor) = place.content { return try await result(type, in: actor, nil) }
        guard case .call = action else { return try await object(at: place).value(as: type) }
        let target = try place.target
        return try await made(for: target).result(type, in: target)
    }

    /// The handle of the result.
    nonisolated(nonsending) public func object(at place: Place) async throws -> PythonObject {
        let target = if case .call = action { try place.target } else { try await place.imported() }
        let call = try await made(for: target)
        switch action {
        case .call: return try await call.object(in: target)
        case .get(let name): return try await target[attribute: name].resolved()
        case .set(let name):
            try await target.setAttribute(name, to: call.positional[1])
            return target
        }
    }

    /// A result that contains objects. Throws Python's `TypeError` if it does not have the shape.
    nonisolated(nonsending) public func read<Value: Sendable>(
        _ shape: String, at place: Place, _ read: Reading<Value>
    ) async throws -> Value {
        let label = if case .get(let attribute) = action { attribute } else { "the result of \(name)" }
        return try await read(Cursor(object(at: place), shape, label))
    }

    /// The items of a generator that runs as a task, or in an actor.
    nonisolated(nonsending) public func stream<Item>(
        at place: Place, _ options: TaskOptions?
    ) async throws -> RemoteStream<Item> {
        if case .module(let module, _) = place.content { return try await items(in: module, options) }
        return try await items(in: place.actor, options)
    }

    /// The items of a generator that may be a task.
    nonisolated(nonsending) public func stream<Item: Decodable & Sendable>(
        at place: Place
    ) async throws -> AsyncThrowingStream<Item, any Error> {
        guard place.runsTasks else {
            return try await Self.stream(of: object(at: place)) { try await $0.value(as: Item.self) }
        }
        let items: RemoteStream<Item> = try await stream(at: place, nil)
        return AsyncThrowingStream {
            var iterator = items.makeAsyncIterator()
            return try await iterator.next()
        }
    }

    /// The Python half of the bindings, in the process of an object.
    static func runtime(of object: PythonObject) async throws -> PythonObject {
        try await object.perform(.verb("import_module"), ["isthmus_bridge.bindings.runtime"]).object()
    }

    /// This call with an object in place of each `Part`.
    nonisolated(nonsending) private func made(for target: PythonObject) async throws -> PythonBinding {
        // Comparing types is faster than casts that fail.
        if keywords.isEmpty, positional.allSatisfy({ $0.map { type(of: $0) } == TaskArgument.self }) {
            return self
        }
        var call = self
        for case (let index, let part as Part) in positional.enumerated() {
            call.positional[index] = try await part.made(beside: target, "\(name), argument \(index + 1)")
        }
        for case (let index, (let keyword, let part as Part)) in keywords.enumerated() {
            call.keywords[index].1 = try await part.made(beside: target, "\(name), argument \(keyword)")
        }
        return call
    }
}
