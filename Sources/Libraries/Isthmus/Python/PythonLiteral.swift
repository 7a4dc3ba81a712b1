/// A literal among the arguments of a handle. The compiler chooses this type, so programs need not name it.
///
/// As an `Any`, a dictionary literal would become a `Dictionary`, which forgets the order of its keys.
public struct PythonLiteral: ExpressibleByDictionaryLiteral, ExpressibleByArrayLiteral {
    let content: Any?

    /// A `dict` in this order.
    public init(dictionaryLiteral pairs: (Any, Any?)...) { content = OrderedPairs(erased: pairs) }
    /// A `list`.
    public init(arrayLiteral elements: PythonLiteral...) { content = elements.map(\.content) }
}

extension PythonLiteral: ExpressibleByIntegerLiteral, ExpressibleByFloatLiteral, ExpressibleByBooleanLiteral {
    /// An `int`.
    public init(integerLiteral number: Int) { content = number }
    /// A `float`.
    public init(floatLiteral number: Double) { content = number }
    /// A `bool`.
    public init(booleanLiteral flag: Bool) { content = flag }
}

extension PythonLiteral: ExpressibleByStringInterpolation, ExpressibleByNilLiteral {
    /// A `str`.
    public init(stringLiteral text: String) { content = text }
    /// `None`
    public init(nilLiteral: ()) { content = nil }
}

/// Python's `**mapping` among the arguments of a call: `f(1, PythonKeywords(options))`.
public struct PythonKeywords {
    let mapping: Any

    /// Takes a dictionary, a struct, or the handle of a mapping.
    @_disfavoredOverload public init(_ mapping: Any) { self.mapping = mapping }

    /// Takes a literal, whose order is kept.
    public init(_ mapping: KeyValuePairs<String, Any?>) { self.mapping = mapping }
}

/// Python's `*iterable` among the arguments of a call: `f(x, PythonStarred(parameters))`.
public struct PythonStarred {
    let iterable: Any

    /// Takes an array, a tuple, or the handle of an iterable.
    public init(_ iterable: Any) { self.iterable = iterable }
}

// A call with a variable among its arguments cannot take `PythonLiteral`. Frames are often made so, and the
// order of their columns matters, so these calls have methods of their own.
extension PythonObject {
    // swift-format-ignore: AlwaysUseLowerCamelCase
    /// The Python attribute `DataFrame`.
    public var DataFrame: PythonObject { self[attribute: "DataFrame"] }

    // swift-format-ignore: AlwaysUseLowerCamelCase
    /// Calls the Python attribute `DataFrame` with the columns in this order.
    @discardableResult
    nonisolated(nonsending) public func DataFrame(
        _ columns: KeyValuePairs<String, Any?>, index: Any?
    ) async throws -> PythonObject {
        try await callAttribute("DataFrame", arguments: [columns], keywords: [("index", index)])
    }
}
