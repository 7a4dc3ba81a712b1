import Wire

/// A literal that means what it does in Python, at any depth: each number keeps its type, and each
/// dictionary its order.
///
///     GridSearchCV(model, Py(["max_features": [1, 0.5]]))
///     Py(["model": .value(model), "sampling": ["top_k": 40, "temperature": 0.7]])
///
/// Otherwise Swift gives all numbers of a literal one type, so that `[1, 0.5]` has two floats. It can be an
/// argument of a handle, a task or an actor.
public struct Py: Sendable {
    private let content: any Encodable & Sendable

    /// Takes only literals, so that no part can become a Swift collection unnoticed.
    public init(_ literal: Py) { self = literal }

    private init(content: any Encodable & Sendable) { self.content = content }

    /// A variable or a handle inside the literal.
    public static func value(_ value: some Encodable & Sendable) -> Py { Py(content: value) }
}

extension Py: ExpressibleByDictionaryLiteral, ExpressibleByArrayLiteral {
    /// A `dict` in this order.
    public init(dictionaryLiteral pairs: (Py, Py)...) { self.init(content: Entries(pairs: pairs)) }
    /// A `list`.
    public init(arrayLiteral elements: Py...) { self.init(content: elements) }
}

extension Py: ExpressibleByIntegerLiteral, ExpressibleByFloatLiteral, ExpressibleByBooleanLiteral {
    /// An `int`.
    public init(integerLiteral number: Int) { self.init(content: number) }
    /// A `float`.
    public init(floatLiteral number: Double) { self.init(content: number) }
    /// A `bool`.
    public init(booleanLiteral flag: Bool) { self.init(content: flag) }
}

extension Py: ExpressibleByStringInterpolation, ExpressibleByNilLiteral {
    /// A `str`.
    public init(stringLiteral text: String) { self.init(content: text) }
    /// `None`
    public init(nilLiteral: ()) { self.init(content: DynamicValue.null) }
}

extension Py: Encodable {
    /// Writes the value. A dictionary can only be an argument, and not part of JSON or another format.
    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(content)
    }
}

private struct Entries: Encodable, Sendable, NeutralRepresentable {
    let pairs: [(Py, Py)]

    func neutralValue(_ dependencies: NeutralDependencies) throws -> NeutralValue {
        .dictionary(
            try pairs.map { key, value in
                NeutralPair(
                    try NeutralValue(encoding: key, dependencies: dependencies),
                    try NeutralValue(encoding: value, dependencies: dependencies))
            })
    }

    func encode(to encoder: any Encoder) throws {
        let problem =
            "a dictionary in Py can be an argument, not part of other encoded data: use DynamicValue"
        throw EncodingError.invalidValue(
            self, .init(codingPath: encoder.codingPath, debugDescription: problem))
    }
}
