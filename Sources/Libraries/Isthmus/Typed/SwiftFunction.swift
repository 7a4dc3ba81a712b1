/// The name and the type of a Swift function, which its registration and its callers share.
///
///     let tokenize = SwiftFunction<(String) -> [String]>("tokenize")
///     registry.register(tokenize) { text in text.split(separator: " ").map(String.init) }
///     let words = try await client.submit(tokenize("a narrow piece of land")).value
///
/// Write the type without `async` and `throws`; the registered function may be both. The same names serve
/// for a stream, whose result is a `RemoteStream`, for an actor, whose result is its type, and for a method:
///
///     let words = SwiftFunction<(String) -> RemoteStream<String>>("words")
///     let counter = SwiftFunction<(Int) -> Counter>("Counter")
///     let add = SwiftFunction<(Int) -> Int>("add")
///     let sum = try await client.actor(counter(10)).call(add(5)).value
public struct SwiftFunction<Signature>: Sendable {
    /// The name under which workers offer the function, and Python calls it.
    public let name: String
    /// A name for each parameter, for keywords and for the bindings of Python.
    public let parameters: [String]?
    /// The docstring in the bindings of Python.
    public let documentation: String?

    /// The parameters are those of `TaskRegistry.register`.
    public init(_ name: String, parameters: [String]? = nil, documentation: String? = nil) {
        self.name = name
        self.parameters = parameters
        self.documentation = documentation
    }

    /// A call with these arguments, to submit, enqueue or schedule.
    public func callAsFunction<each Argument: Encodable & Sendable, Value: Decodable & Sendable>(
        _ arguments: repeat each Argument
    ) -> TaskCall<Value> where Signature == (repeat each Argument) -> Value {
        TaskCall(.swift(name), repeat each arguments)
    }

    /// A call of a function that returns nothing.
    public func callAsFunction<each Argument: Encodable & Sendable>(
        _ arguments: repeat each Argument
    ) -> TaskCall<NoValue> where Signature == (repeat each Argument) -> Void {
        TaskCall(.swift(name), repeat each arguments)
    }

    /// A call of a stream, for `ClientProvider.stream`.
    public func callAsFunction<each Argument: Encodable & Sendable, Item>(
        _ arguments: repeat each Argument
    ) -> StreamCall<Item> where Signature == (repeat each Argument) -> RemoteStream<Item> {
        StreamCall(function: .swift(name), arguments: BoundArguments(repeat each arguments))
    }

    /// A call of an actor's constructor, for `Client.actor` and `Client.pool`.
    public func callAsFunction<each Argument: Encodable & Sendable, Instance: Actor>(
        _ arguments: repeat each Argument
    ) -> ConstructorCall<Instance> where Signature == (repeat each Argument) -> Instance {
        ConstructorCall(function: .swift(name), arguments: BoundArguments(repeat each arguments))
    }

    /// A call in which tasks stand for their values.
    @_disfavoredOverload
    public func callAsFunction<each Input: TaskInput, Value: Decodable & Sendable>(
        _ inputs: repeat each Input
    ) -> TaskCall<Value> where Signature == (repeat (each Input).InputValue) -> Value {
        TaskCall(.swift(name), repeat each inputs)
    }

    /// A call of a function that returns nothing, in which tasks stand for their values.
    @_disfavoredOverload
    public func callAsFunction<each Input: TaskInput>(
        _ inputs: repeat each Input
    ) -> TaskCall<NoValue> where Signature == (repeat (each Input).InputValue) -> Void {
        TaskCall(.swift(name), repeat each inputs)
    }
}

// There is one method for each untyped `register` with a loop of its own, so that a `map` is equally fast.
extension TaskRegistry {
    /// Registers a function with one argument under its typed name.
    @inlinable public mutating func register<Argument: Decodable & Sendable, Value: Encodable & Sendable>(
        _ function: SwiftFunction<(Argument) -> Value>, _ body: @escaping @Sendable (Argument) throws -> Value
    ) {
        register(function.name, parameters: function.parameters, documentation: function.documentation, body)
    }

    /// Registers a function with two arguments under its typed name.
    @inlinable
    public mutating func register<
        First: Decodable & Sendable, Second: Decodable & Sendable, Value: Encodable & Sendable
    >(
        _ function: SwiftFunction<(First, Second) -> Value>,
        _ body: @escaping @Sendable (First, Second) throws -> Value
    ) {
        register(function.name, parameters: function.parameters, documentation: function.documentation, body)
    }

    /// Registers a function under its typed name.
    public mutating func register<each Argument: Decodable & Sendable, Value: Encodable & Sendable>(
        _ function: SwiftFunction<(repeat each Argument) -> Value>,
        _ body: @escaping @Sendable (repeat each Argument) throws -> Value
    ) {
        register(function.name, parameters: function.parameters, documentation: function.documentation, body)
    }

    /// Registers an `async` function under its typed name.
    public mutating func register<each Argument: Decodable & Sendable, Value: Encodable & Sendable>(
        _ function: SwiftFunction<(repeat each Argument) -> Value>,
        _ body: @escaping @Sendable (repeat each Argument) async throws -> Value
    ) {
        register(function.name, parameters: function.parameters, documentation: function.documentation, body)
    }

    /// Registers a function that returns nothing under its typed name. It may be `async`.
    public mutating func register<each Argument: Decodable & Sendable>(
        _ function: SwiftFunction<(repeat each Argument) -> Void>,
        _ body: @escaping @Sendable (repeat each Argument) async throws -> Void
    ) {
        register(function.name, parameters: function.parameters, documentation: function.documentation, body)
    }
}
