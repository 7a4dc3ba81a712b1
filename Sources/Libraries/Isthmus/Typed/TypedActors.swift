// Registers and calls Swift streams and actors by their typed names; see `SwiftFunction`.

extension TaskRegistry {
    /// Registers a stream under its typed name.
    public mutating func register<each Argument: Decodable & Sendable, Items: AsyncSequence>(
        _ stream: SwiftFunction<(repeat each Argument) -> RemoteStream<Items.Element>>,
        _ body: @escaping @Sendable (repeat each Argument) async throws -> Items
    )
    where Items: SendableMetatype, Items.AsyncIterator: SendableMetatype, Items.Element: Codable & Sendable {
        registerStream(stream.name, parameters: stream.parameters, documentation: stream.documentation, body)
    }

    /// Registers an actor under its typed name.
    public mutating func register<Instance: Actor, each Argument: Decodable & Sendable>(
        _ actor: SwiftFunction<(repeat each Argument) -> Instance>,
        _ constructor: @escaping @Sendable (repeat each Argument) async throws -> Instance,
        methods: (inout ActorRegistration<Instance>) -> Void
    ) {
        registerActor(
            actor.name, parameters: actor.parameters, documentation: actor.documentation, constructor,
            methods: methods)
    }
}

extension ActorRegistration {
    /// Registers a method under its typed name.
    public mutating func method<each Argument: Decodable & Sendable, Value: Encodable & Sendable>(
        _ name: SwiftFunction<(repeat each Argument) -> Value>,
        _ body: @escaping @Sendable (isolated Instance, repeat each Argument) async throws -> Value
    ) {
        method(name.name, parameters: name.parameters, documentation: name.documentation, body)
    }

    /// Registers a method that returns nothing under its typed name.
    public mutating func method<each Argument: Decodable & Sendable>(
        _ name: SwiftFunction<(repeat each Argument) -> Void>,
        _ body: @escaping @Sendable (isolated Instance, repeat each Argument) async throws -> Void
    ) {
        method(name.name, parameters: name.parameters, documentation: name.documentation, body)
    }
}

extension Client {
    /// Creates an actor from a typed call of its constructor.
    nonisolated(nonsending) public func actor<Instance>(
        _ constructor: ConstructorCall<Instance>, options: ActorOptions = ActorOptions()
    ) async throws -> RemoteActor {
        try await actor(
            constructor.function, constructor.arguments, keywords: constructor.arguments.keywords,
            options: options)
    }
}

extension RemoteActor {
    /// Calls a method of a Swift actor by its typed name.
    @discardableResult
    nonisolated(nonsending) public func call<Value>(
        _ method: TaskCall<Value>, options: TaskOptions = TaskOptions()
    ) async throws -> RemoteTask<Value> {
        try await call(method.function.shortName, method.arguments, as: Value.self, options: options)
    }
}

extension ActorPool where Instance: Actor {
    /// Calls a method of one of the Swift actors by its typed name.
    @discardableResult
    nonisolated(nonsending) public func call<Value>(
        _ method: TaskCall<Value>, options: TaskOptions = TaskOptions()
    ) async throws -> RemoteTask<Value> {
        try await actorPool.call(
            method.function.shortName, method.arguments, as: Value.self, options: options)
    }
}
