import Glibc
import Posix
import Synchronization
import TaskModel
import Wire

/// The Swift functions that an executable offers to a cluster.
///
///     var registry = TaskRegistry()
///     registry.register("tokenize") { (text: String) -> [String] in
///         text.split(separator: " ").map(String.init)
///     }
///     await registry.main()
///
/// This executable can be started as a worker (`my-functions worker --connect ADDRESS --slots N`), or be
/// passed to `isthmus up --swift` and `Client.makeEmbedded(swiftExecutable:)`. Either way it starts itself
/// again as child processes that run the functions, so a trap fails only the task that caused it.
///
/// A function receives the arguments of `submit` and returns its value; both are `Codable`. An
/// error that it throws arrives as `IsthmusError.swift`, or as an exception in Python. When a task is
/// cancelled or times out, the Swift task that runs it is cancelled. If the function ignores that, its
/// process is killed after the grace period.
///
/// Each registration takes `parameters`, a name for each argument. Callers can then give keywords, and leave
/// out optional arguments, which are nil. `isthmus bindings --swift` writes a typed Python module with these
/// names, and with `documentation` as the docstring.
public struct TaskRegistry: Sendable {
    /// A registered function, which is called for several rows until one fails. The results are those of
    /// the rows before the failure.
    enum Body: Sendable {
        /// A synchronous function, which is called without the overhead of `async`.
        case plain(@Sendable (CallRows, inout CallColumn) throws -> Void)
        case suspending(@Sendable (CallRows, inout CallColumn) async throws -> Void)
    }

    struct Function: Sendable {
        let signature: Signature
        let body: Body

        func call(_ arguments: CallArguments) async throws -> NeutralValue {
            // The body of an actor only says that it is no function, which matters more than its arguments.
            try await body.call(signature.kind == .actor ? [] : signature.bind(arguments))
        }
    }

    private(set) var functions: [ExactName: Function] = [:]
    private(set) var actors: [ExactName: RegisteredActor] = [:]

    /// An empty registry.
    public init() {}

    /// Registers a function under a name. Clients call it as `.swift(name)`, in Python as `swift(name)`.
    ///
    /// - Parameter body: a function with one argument. It may throw.
    @inlinable public mutating func register<Argument: Decodable & Sendable, Value: Encodable & Sendable>(
        _ name: String, parameters: [String]? = nil, documentation: String? = nil,
        _ body: @escaping @Sendable (Argument) throws -> Value
    ) {
        add(name, parameters, documentation) { (arguments: [Argument], values: inout [Value]) in
            for argument in arguments {
                try Task.checkCancellation()
                values.append(try body(argument))
            }
        }
    }

    /// Registers a function under a name. Clients call it as `.swift(name)`, in Python as `swift(name)`.
    ///
    /// - Parameter body: a function with two arguments. It may throw.
    @inlinable
    public mutating func register<
        First: Decodable & Sendable, Second: Decodable & Sendable, Value: Encodable & Sendable
    >(
        _ name: String, parameters: [String]? = nil, documentation: String? = nil,
        _ body: @escaping @Sendable (First, Second) throws -> Value
    ) {
        add(name, parameters, documentation) { (first: [First], second: [Second], values: inout [Value]) in
            for row in 0..<min(first.count, second.count) {
                try Task.checkCancellation()
                values.append(try body(first[row], second[row]))
            }
        }
    }

    /// Registers a function under a name. Clients call it as `.swift(name)`, in Python as `swift(name)`.
    ///
    /// - Parameter body: a function with any number of arguments. It may throw.
    public mutating func register<each Argument: Decodable & Sendable, Value: Encodable & Sendable>(
        _ name: String, parameters: [String]? = nil, documentation: String? = nil,
        _ body: @escaping @Sendable (repeat each Argument) throws -> Value
    ) {
        let signature = Signature(
            .function, name, parameters, documentation,
            takes: Signature.list(repeat (each Argument).self), returns: Value.self)
        var count = 0
        func next<One: Decodable & Sendable>(_ type: One.Type) -> ArgumentReading<One> {
            count += 1
            return ArgumentReading(signature, count)
        }
        let readings = (repeat next((each Argument).self))
        let result = ResultWriting<Value>(name)
        let wanted = count
        add(
            signature,
            .plain { rows, results in
                try rows.expect(wanted, name)
                let arguments = (repeat (each readings).column(rows))
                var values: [Value] = []
                var problem: (any Error)?
                do {
                    for row in 0..<rows.count {
                        try Task.checkCancellation()
                        values.append(try body(repeat try (each arguments)[row]))
                    }
                } catch {
                    problem = error
                }
                try result.finish(values, problem, rows, &results)
            })
    }

    /// Registers a function under a name. Clients call it as `.swift(name)`, in Python as `swift(name)`.
    ///
    /// - Parameter body: an `async` function with any number of arguments. It may throw.
    public mutating func register<each Argument: Decodable & Sendable, Value: Encodable & Sendable>(
        _ name: String, parameters: [String]? = nil, documentation: String? = nil,
        _ body: @escaping @Sendable (repeat each Argument) async throws -> Value
    ) {
        let signature = Signature(
            .function, name, parameters, documentation,
            takes: Signature.list(repeat (each Argument).self), returns: Value.self)
        var count = 0
        func next<One: Decodable & Sendable>(_ type: One.Type) -> ArgumentReading<One> {
            count += 1
            return ArgumentReading(signature, count)
        }
        let readings = (repeat next((each Argument).self))
        let result = ResultWriting<Value>(name)
        let wanted = count
        add(
            signature,
            .suspending { rows, results in
                try rows.expect(wanted, name)
                let arguments = (repeat (each readings).column(rows))
                var values: [Value] = []
                var problem: (any Error)?
                do {
                    for row in 0..<rows.count {
                        try Task.checkCancellation()
                        values.append(try await body(repeat try (each arguments)[row]))
                    }
                } catch {
                    problem = error
                }
                try result.finish(values, problem, rows, &results)
            })
    }

    /// Registers a function that returns nothing. Its value is `NoValue`, in Python `None`.
    @inlinable public mutating func register<Argument: Decodable & Sendable>(
        _ name: String, parameters: [String]? = nil, documentation: String? = nil,
        _ body: @escaping @Sendable (Argument) throws -> Void
    ) {
        add(name, parameters, documentation) { (arguments: [Argument], values: inout [NoValue]) in
            for argument in arguments {
                try Task.checkCancellation()
                try body(argument)
                values.append(NoValue())
            }
        }
    }

    /// Registers a function that returns nothing. Its value is `NoValue`, in Python `None`.
    @inlinable
    public mutating func register<
        First: Decodable & Sendable, Second: Decodable & Sendable
    >(
        _ name: String, parameters: [String]? = nil, documentation: String? = nil,
        _ body: @escaping @Sendable (First, Second) throws -> Void
    ) {
        add(name, parameters, documentation) { (first: [First], second: [Second], values: inout [NoValue]) in
            for row in 0..<min(first.count, second.count) {
                try Task.checkCancellation()
                try body(first[row], second[row])
                values.append(NoValue())
            }
        }
    }

    /// Registers a function that returns nothing. Its value is `NoValue`, in Python `None`.
    public mutating func register<each Argument: Decodable & Sendable>(
        _ name: String, parameters: [String]? = nil, documentation: String? = nil,
        _ body: @escaping @Sendable (repeat each Argument) throws -> Void
    ) {
        let signature = Signature(
            .function, name, parameters, documentation,
            takes: Signature.list(repeat (each Argument).self), returns: NoValue.self)
        var count = 0
        func next<One: Decodable & Sendable>(_ type: One.Type) -> ArgumentReading<One> {
            count += 1
            return ArgumentReading(signature, count)
        }
        let readings = (repeat next((each Argument).self))
        let result = ResultWriting<NoValue>(name)
        let wanted = count
        add(
            signature,
            .plain { rows, results in
                try rows.expect(wanted, name)
                let arguments = (repeat (each readings).column(rows))
                var values: [NoValue] = []
                var problem: (any Error)?
                do {
                    for row in 0..<rows.count {
                        try Task.checkCancellation()
                        try body(repeat try (each arguments)[row])
                        values.append(NoValue())
                    }
                } catch {
                    problem = error
                }
                try result.finish(values, problem, rows, &results)
            })
    }

    /// Registers an `async` function that returns nothing. Its value is `NoValue`, in Python `None`.
    public mutating func register<each Argument: Decodable & Sendable>(
        _ name: String, parameters: [String]? = nil, documentation: String? = nil,
        _ body: @escaping @Sendable (repeat each Argument) async throws -> Void
    ) {
        let signature = Signature(
            .function, name, parameters, documentation,
            takes: Signature.list(repeat (each Argument).self), returns: NoValue.self)
        var count = 0
        func next<One: Decodable & Sendable>(_ type: One.Type) -> ArgumentReading<One> {
            count += 1
            return ArgumentReading(signature, count)
        }
        let readings = (repeat next((each Argument).self))
        let result = ResultWriting<NoValue>(name)
        let wanted = count
        add(
            signature,
            .suspending { rows, results in
                try rows.expect(wanted, name)
                let arguments = (repeat (each readings).column(rows))
                var values: [NoValue] = []
                var problem: (any Error)?
                do {
                    for row in 0..<rows.count {
                        try Task.checkCancellation()
                        try await body(repeat try (each arguments)[row])
                        values.append(NoValue())
                    }
                } catch {
                    problem = error
                }
                try result.finish(values, problem, rows, &results)
            })
    }

    /// An actor is among the functions too, because workers offer those by name.
    mutating func add(_ signature: Signature, actor: RegisteredActor) {
        let name = signature.name
        add(
            signature,
            .plain { _, _ in
                throw CallFailure.argumentsNotDecodable(
                    "\(name) is an actor, not a function: create it with `client.actor`, and call its methods"
                )
            })
        actors[name] = actor
    }

    mutating func add(_ signature: Signature, _ body: Body) {
        let name = signature.name
        precondition(
            !name.isEmpty && !name.contains("\n"), "a function's name is one line of text, not \"\(name)\"")
        precondition(functions[name] == nil, "two functions are registered as \"\(name)\"")
        functions[name] = Function(signature: signature, body: body)
    }

    /// Runs the executable as its command line says: as an executor of a worker, as a worker, or to print a
    /// usage text. Call it last in `main`; it does not return.
    public func main() async -> Never {
        OwnExecutor.isServing.store(true, ordering: .relaxed)
        let code = await run(Array(CommandLine.arguments.dropFirst()))
        BufferedOutput.flush()
        exit(code)
    }
}

/// Why a call failed outside of the function: before it was called, or when its result was encoded.
enum CallFailure: Error {
    case argumentsNotDecodable(String)
    case resultNotEncodable(String)
}
