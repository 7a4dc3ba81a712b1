import Wire

extension Client {
    /// Makes a call for each element, runs many at a time, and returns their values in order.
    ///
    ///     for try await quote in client.map(Shop.price, over: lines) { print(quote.total) }
    ///     let gross = client.map({ Shop.price(line: $0, tax: 19) }, over: lines)
    ///
    /// The first call is made at once, and all others must call the same function.
    /// The other arguments and the errors are those of the `map` that takes a `TaskFunction`.
    public func map<Inputs: Sequence, Value>(
        _ call: @escaping (Inputs.Element) -> TaskCall<Value>, over inputs: Inputs, chunkSize: Int? = nil,
        bufferSize: Int? = nil, options: TaskOptions = TaskOptions()
    ) -> RemoteValues<Value> {
        let known = inputs.underestimatedCount
        var elements = inputs.makeIterator()
        let first = elements.next().map(call)
        let rows = MapRows(first, known: known) { elements.next().map(call) }
        return map(first?.function ?? .putting, rows, chunkSize: chunkSize, bufferSize: bufferSize, options)
    }

    /// The same for a Swift function with one parameter.
    public func map<Inputs: Sequence, Value>(
        _ function: SwiftFunction<(Inputs.Element) -> Value>, over inputs: Inputs, chunkSize: Int? = nil,
        bufferSize: Int? = nil, options: TaskOptions = TaskOptions()
    ) -> RemoteValues<Value> where Inputs.Element: Encodable {
        map(.swift(function.name), MapRows(inputs), chunkSize: chunkSize, bufferSize: bufferSize, options)
    }
}

extension MapRows {
    /// A chunk has a column for each positional argument, so a call with keywords is a task of its own.
    fileprivate init<Value>(_ first: TaskCall<Value>?, known: Int, next: @escaping () -> TaskCall<Value>?) {
        let count = first?.arguments.positional.count ?? 0
        let hasWholeCalls = count == 0 || first?.arguments.keywords.isEmpty == false
        var waiting = first
        var number = 0
        self.known = known
        self.hasWholeCalls = hasWholeCalls
        width = hasWholeCalls ? 1 : count
        draw = { most, rows, dependencies in
            for _ in 0..<most {
                guard let first, let call = waiting.take() ?? next() else { return false }
                let arguments = call.arguments
                let fits = hasWholeCalls || (!arguments.positional.isEmpty && arguments.keywords.isEmpty)
                guard call.function == first.function, fits else {
                    throw IsthmusError.argumentNotEncodable(
                        path: "element \(number)",
                        problem: "unlike the first call of the map, it has another function, a keyword or no "
                            + "argument: submit it by itself")
                }
                // An optional argument that is nil is left out, and a chunk has one number of columns.
                if !hasWholeCalls, arguments.positional.count != rows.columns.count {
                    guard rows.count == 0 else {
                        waiting = call
                        return true
                    }
                    rows = MapColumns(width: arguments.positional.count)
                }
                var encoder = CallEncoder(call.function, dependencies)
                try encoder.append(arguments)
                let row =
                    hasWholeCalls ? [try encoder.call(keywords: arguments.keywords)] : encoder.positional
                for (place, value) in row.enumerated() { rows.columns[place].append(value) }
                rows.rowIsWhole()
                number += 1
            }
            return true
        }
    }
}

/// Stands for each message in the call that serves a queue.
public struct EachMessage<Value>: TaskInput {
    /// It is an argument wherever the value of a message would be.
    public typealias InputValue = Value

    fileprivate static var marker: String { "isthmus: each message" }

    /// Writes a text by which `serve` finds its place.
    public func encode(to encoder: any Encoder) throws { try Self.marker.encode(to: encoder) }
}

extension MessageQueue {
    /// Serves the queue with a generated function, whose only argument is the message.
    ///
    ///     try await orders.serve(Shop.ship)
    ///
    /// The other arguments are those of the `serve` that takes a `TaskFunction`.
    public func serve<Result>(
        _ call: (EachMessage<Value>) -> TaskCall<Result>, concurrency: Int? = nil,
        options: TaskOptions = TaskOptions()
    ) async throws {
        let made = call(EachMessage())
        var encoder = CallEncoder(made.function)
        try encoder.append(made.arguments)
        guard
            try encoder.call(keywords: made.arguments.keywords)
                == .array([.string(EachMessage<Value>.marker)])
        else {
            throw IsthmusError.invalidFunction(
                "\(made.function) gets only the message of the queue: serve a function with one parameter")
        }
        try await serve(made.function, concurrency: concurrency, options: options)
    }

    /// The same for a Swift function.
    public func serve<Result>(
        _ function: SwiftFunction<(Value) -> Result>, concurrency: Int? = nil,
        options: TaskOptions = TaskOptions()
    ) async throws {
        try await serve(.swift(function.name), concurrency: concurrency, options: options)
    }
}
