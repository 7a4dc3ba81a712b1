import Wire

// The text of an object takes a round trip, for which a plain interpolation cannot wait. So the compiler
// warns of that form, and names one that is awaited.

extension DefaultStringInterpolation {
    /// Python's `str(object)`: `try await "Answer: \(str: text)"`.
    nonisolated(nonsending) public mutating func appendInterpolation(str object: PythonObject) async throws {
        if let text = object.smallValue?.string { return appendLiteral(text) }
        appendLiteral(try await object.perform(.verb("text"), [object], [], .wantsValue).value())
    }

    /// Python's `str(instance)`.
    public mutating func appendInterpolation(str instance: some PythonBinding.Instance) async throws {
        appendLiteral(try await instance.str())
    }

    /// A short text, an integer, a bool or `None` as Python's `str` gives it, and else `debugDescription`.
    @available(*, deprecated, message: "write try await \"\\(str: object)\" for the text of a Python object")
    public mutating func appendInterpolation(_ object: PythonObject) { appendLiteral(object.knownText) }

    /// The Swift struct, and not the object.
    @available(*, deprecated, message: "write try await \"\\(str: object)\" for the text of a Python object")
    public mutating func appendInterpolation(_ instance: some PythonBinding.Instance) {
        appendInterpolation(instance as Any)
    }
}

extension String {
    /// The same as the interpolation of the handle.
    @available(*, deprecated, message: "write try await \"\\(str: object)\" for the text of a Python object")
    public init(describing object: PythonObject) { self = object.knownText }
}

extension PythonObject {
    fileprivate var knownText: String {
        if case .bool(let flag)? = smallValue { return flag ? "True" : "False" }
        return smallValue?.string ?? debugDescription
    }
}
