import Wire

/// The arguments of one call, as the caller gave them.
struct CallArguments: Sendable {
    var positional: [NeutralValue]
    var keywords: [(name: String, value: NeutralValue)] = []
}

/// What a registered function, constructor or method takes and returns.
final class Signature: Sendable {
    enum Kind: String {
        case function, stream, actor
    }

    let kind: Kind
    /// For messages. That of a method begins with its actor's.
    let name: String
    /// Nil if the registration does not name its parameters.
    let parameters: [String]?
    let documentation: String?
    let types: [any Any.Type]
    /// The type of the value, or of a stream's items.
    let result: any Any.Type

    init(
        _ kind: Kind, _ name: String, _ parameters: [String]?, _ documentation: String?,
        takes types: [any Any.Type], returns result: any Any.Type
    ) {
        // Unlike `precondition`, `fatalError` prints its text in an optimised build too.
        if let parameters, parameters.count != types.count {
            fatalError("\(name) takes \(types.count) arguments, but names the parameters \(parameters)")
        }
        if let parameters, Set(parameters).count != parameters.count || parameters.contains("") {
            fatalError("each parameter of \(name) needs a name of its own, unlike in \(parameters)")
        }
        self.kind = kind
        self.name = name
        self.parameters = types.isEmpty ? [] : parameters
        self.documentation = documentation
        self.types = types
        self.result = result
    }

    static func list<each Argument>(_ types: repeat (each Argument).Type) -> [any Any.Type] {
        var list: [any Any.Type] = []
        for type in repeat each types { list.append(type) }
        return list
    }

    /// The arguments in the order of the parameters. A stream's ticket stays the last one.
    ///
    /// A wrong number of positional arguments is left to the function's body, which checks it anyway.
    func bind(_ call: CallArguments) throws(CallFailure) -> [NeutralValue] {
        let isComplete = call.positional.count >= types.count + (kind == .stream ? 1 : 0)
        if call.keywords.isEmpty, isComplete || parameters == nil { return call.positional }
        guard kind == .stream else { return try ordered(call) }
        let (_, positional) = try StreamProducer.split(call.positional, name)
        return try ordered(CallArguments(positional: positional, keywords: call.keywords))
            + call.positional.suffix(1)
    }

    /// The rows of a `map`, with nil for the optional parameters that have no column.
    func bind(_ rows: CallRows) throws(CallFailure) -> CallRows {
        guard kind == .function, let parameters, rows.columns.count < types.count else { return rows }
        let omitted = rows.columns.count..<types.count
        try checkOptional(Array(omitted), parameters)
        let nils = CallColumn.values(Array(repeating: .null, count: rows.count))
        return CallRows(columns: rows.columns + omitted.map { _ in nils })
    }

    private func ordered(_ call: CallArguments) throws(CallFailure) -> [NeutralValue] {
        guard let parameters else {
            throw .argumentsNotDecodable(
                "\(name) does not name its parameters, so it has no keyword \"\(call.keywords[0].name)\": "
                    + "pass the arguments by position, or register it with `parameters:`")
        }
        let (given, last) = (call.positional.count, call.positional.last)
        guard given <= types.count, last?[StreamTicket.CodingKeys.name.rawValue] == nil else {
            throw .miscounted(name, wanted: types.count, given: given + call.keywords.count, last: last)
        }
        var values: [NeutralValue?] = types.indices.map { $0 < given ? .some(call.positional[$0]) : .none }
        for (keyword, value) in call.keywords {
            guard let index = parameters.firstIndex(of: keyword) else {
                throw problem("has no parameter \"\(keyword)\"")
            }
            guard case .none = values[index] else { throw problem("got two values for \"\(keyword)\"") }
            values[index] = value
        }
        try checkOptional(values.indices.filter { values[$0] == nil }, parameters)
        return values.map { $0 ?? .null }
    }

    private func checkOptional(_ omitted: [Int], _ parameters: [String]) throws(CallFailure) {
        let missing = omitted.filter { !(types[$0] is any OptionalType.Type) }.map { "\"\(parameters[$0])\"" }
        if !missing.isEmpty { throw problem("needs a value for \(missing.joined(separator: ", "))") }
    }

    private func problem(_ text: String) -> CallFailure {
        .argumentsNotDecodable("\(name)(\((parameters ?? []).joined(separator: ", "))) \(text)")
    }
}
