/// A function with its arguments and the type of its value. Making one runs nothing.
///
///     let call = Shop.invoice(order: 7)  // generated from shop.py
///     let invoice = try await client.submit(call).value
///     let job = try await client.enqueue(call, retries: 5)
///
/// Generated bindings and `SwiftFunction` make calls, and a `ClientProvider` runs them.
public struct TaskCall<Value: Decodable & Sendable>: Sendable {
    /// What is called. Assign `function.cached(…)` to reuse the results of earlier calls.
    public var function: TaskFunction
    let arguments: BoundArguments

    init(_ function: TaskFunction, bound arguments: BoundArguments) {
        self.function = function
        self.arguments = arguments
    }

    /// A call of a function that has no bindings. The parameters are those of `Client.submit`.
    public init<each Argument: Encodable & Sendable>(
        _ function: TaskFunction, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], as type: Value.Type = Value.self
    ) {
        var bound = BoundArguments(repeat each arguments)
        bound.keywords = keywords
        self.init(function, bound: bound)
    }
}

/// A generator with its arguments and the type of its items, for `ClientProvider.stream`.
public struct StreamCall<Item: Decodable & Sendable>: Sendable {
    let function: TaskFunction
    let arguments: BoundArguments
}

/// A class with the arguments of its constructor, from which an actor or an `ActorPool` is made.
public struct ConstructorCall<Instance>: Sendable {
    let function: TaskFunction
    let arguments: BoundArguments
    /// The methods that take batches, each with its largest batch.
    var batching: [String: Int] = [:]
}

/// The arguments of a typed call.
///
/// Swift cannot make a parameter pack from an array. So a typed call passes this as the only positional
/// argument of an untyped method, and `CallEncoder.append` spreads it.
struct BoundArguments: Encodable, Sendable {
    var positional: [any Encodable & Sendable] = []
    var keywords: [String: any Encodable & Sendable] = [:]
    /// Making a call does not throw, so this is thrown when the call is encoded.
    var problem: IsthmusError?

    func encode(to encoder: any Encoder) { preconditionFailure("CallEncoder spreads bound arguments") }
}

extension BoundArguments {
    init<each Argument: Encodable & Sendable>(_ arguments: repeat each Argument) {
        for argument in repeat each arguments { positional.append(argument) }
    }
}

extension PythonBinding {
    /// This call of a function, to be run later.
    public func call<Value>(in module: String) -> TaskCall<Value> {
        TaskCall(function(in: module), bound: bound)
    }

    /// This call of a generator, to be run later.
    public func streamCall<Item>(in module: String) -> StreamCall<Item> {
        StreamCall(function: function(in: module), arguments: bound)
    }

    /// This call of a class, to be run by each actor of a pool.
    public func constructor<Instance>(in module: String, batching: [String: Int] = [:])
        -> ConstructorCall<Instance>
    {
        ConstructorCall(function: function(in: module), arguments: bound, batching: batching)
    }

    var bound: BoundArguments {
        do {
            return BoundArguments(positional: try listed(), keywords: try named())
        } catch {
            return BoundArguments(problem: error)
        }
    }
}
