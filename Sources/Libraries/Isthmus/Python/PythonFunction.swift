/// A Swift closure that Python can call.
///
///     let cost = PythonFunction { (x: [Double]) in (x[0] - 3) * (x[0] - 3) }
///     let best = try await optimize.minimize(cost, [0.0])
///
/// The closure runs in this program, and may use handles. It returns anything that can be an argument. It is
/// kept for as long as Python refers to it. What it throws is a `SwiftError` in Python; if Python does not
/// catch that, the call throws the original error. While it runs, it has the interpreter to itself, like the
/// body of `PythonObject.with`.
public final class PythonFunction: Sendable {
    /// Thrown by a closure to raise a certain exception: `throw PythonFunction.Raise(python.StopIteration)`.
    public struct Raise: Error {
        /// An exception or its class.
        public let exception: PythonObject

        /// Makes the error.
        public init(_ exception: PythonObject) { self.exception = exception }
    }

    typealias Body =
        nonisolated(nonsending) @Sendable ([PythonObject], [String: PythonObject]) async throws -> Any?

    let number = PythonPlaceholder.nextNumber()
    /// Python refuses another number of arguments. Nil: anything is accepted.
    let parameters: Int?
    /// Empty if the parameters are positional only.
    let names: [String]
    let body: Body
    let whenFreed = ClientMutex<[@Sendable () -> Void]>([])

    deinit { for action in whenFreed.withLock({ $0 }) { outsideLocks(action) } }

    private init(parameters: Int?, names: [String] = [], _ body: @escaping Body) {
        (self.parameters, self.names) = (parameters, names)
        self.body = body
    }

    /// A function with any arguments and keywords.
    public static func variadic<Result>(
        _ body: @escaping @Sendable ([PythonObject], [String: PythonObject]) async throws -> sending Result
    ) -> PythonFunction {
        PythonFunction(parameters: nil) { try await body($0, $1) }
    }

    /// A function without arguments.
    public convenience init<Result>(_ body: @escaping @Sendable () async throws -> sending Result) {
        self.init(parameters: 0) { _, _ in try await body() }
    }

    /// A function of one object.
    public convenience init<Result>(
        _ body: @escaping @Sendable (PythonObject) async throws -> sending Result
    ) {
        self.init(parameters: 1) { all, _ in try await body(all[0]) }
    }

    /// A function of one value.
    public convenience init<First: Decodable & Sendable, Result>(
        _ body: @escaping @Sendable (First) async throws -> sending Result
    ) {
        self.init(parameters: 1) { all, _ in try await body(all[0].value()) }
    }

    /// A function of two objects.
    public convenience init<Result>(
        _ body: @escaping @Sendable (PythonObject, PythonObject) async throws -> sending Result
    ) {
        self.init(parameters: 2) { all, _ in try await body(all[0], all[1]) }
    }

    /// A function of two values.
    public convenience init<First: Decodable & Sendable, Second: Decodable & Sendable, Result>(
        _ body: @escaping @Sendable (First, Second) async throws -> sending Result
    ) {
        self.init(parameters: 2) { all, _ in try await body(all[0].value(), all[1].value()) }
    }

    /// A function of three objects.
    public convenience init<Result>(
        _ body: @escaping @Sendable (PythonObject, PythonObject, PythonObject) async throws -> sending Result
    ) {
        self.init(parameters: 3) { all, _ in try await body(all[0], all[1], all[2]) }
    }

    /// A function of four objects.
    public convenience init<Result>(
        _ body:
            @escaping @Sendable (PythonObject, PythonObject, PythonObject, PythonObject) async throws ->
            sending Result
    ) {
        self.init(parameters: 4) { all, _ in try await body(all[0], all[1], all[2], all[3]) }
    }

    /// A function of any number of parameters, each of which is a `PythonObject` or a `Decodable` value.
    @_disfavoredOverload
    public convenience init<First: Sendable, Second: Sendable, each Other: Sendable, Result>(
        _ body: @escaping @Sendable (First, Second, repeat each Other) async throws -> sending Result
    ) {
        var count = 2
        for _ in repeat (each Other).self { count += 1 }
        self.init(parameters: count) { all, _ in
            var rest = all[...]
            let first = try await Self.read(rest.removeFirst(), as: First.self)
            let second = try await Self.read(rest.removeFirst(), as: Second.self)
            let others = (repeat try await Self.read(rest.removeFirst(), as: (each Other).self))
            return try await body(first, second, repeat each others)
        }
    }

    nonisolated(nonsending) private static func read<Value: Sendable>(
        _ object: PythonObject, as type: Value.Type
    ) async throws -> Value {
        if type == PythonObject?.self, try await object.isNone(), let none = PythonObject?.none as? Value {
            return none
        }
        if let object = object as? Value { return object }
        guard let decodable = type as? any Decodable.Type,
            let value = try await object.value(as: decodable) as? Value
        else {
            throw IsthmusError.invalidOptions(
                "a closure cannot take a \(type): make that Decodable, or take a PythonObject")
        }
        return value
    }

    /// This function with names for its parameters, so that Python can pass them as keywords.
    public func withParameters(_ names: String...) -> PythonFunction {
        PythonFunction(parameters: parameters ?? names.count, names: names, body)
    }

    /// The argument from which `isthmus_bridge.executors.objects.thrown` makes an exception.
    ///
    /// - Parameter number: by which the error is recognised if it comes back.
    static func told(_ error: any Error, number: Int = 0) -> [Any?] {
        if let raise = error as? Raise { return ["raise", raise.exception] }
        let task = if case IsthmusError.python(let exception) = error { exception.task.task } else { "" }
        return ["error", "\(type(of: error))", SwiftFailure.text(of: error), number, task]
    }
}
