import Wire

extension PythonBinding {
    /// An argument, or a part of one, with the Python type to make of it. The hints of the running function
    /// would not do: compiled functions and attributes have none, and only Swift knows the case of a union.
    public struct Part: Sendable {
        /// Names a branch of `isthmus_bridge.bindings.runtime.make`.
        private let kind: String
        private let details: [(any Sendable)?]

        private var recipe: [(any Sendable)?] { [kind] + details }

        /// What needs no building, or a generated type that knows its own part.
        public static func plain(_ value: (any Sendable)?) -> Part {
            (value as? any Composite)?.pythonPart ?? Part(kind: "plain", details: [value])
        }

        /// A value that is built as the shape says.
        public static func value(_ value: some Encodable & Sendable, _ shape: String) -> Part {
            Part(kind: "value", details: [TaskArgument(value), shape])
        }

        /// nil is `None`.
        public static func optional<Value>(_ value: Value?, _ part: (Value) -> Part) -> Part {
            value.map(part) ?? plain(nil)
        }

        /// A tuple with a type for each position.
        public static func tuple(_ parts: [Part]) -> Part { list("builtins:tuple", parts) { $0 } }

        /// A collection of the class at this path.
        public static func list<Value>(_ path: String, _ values: [Value], _ part: (Value) -> Part) -> Part {
            Part(kind: "list", details: [path, values.map { part($0).recipe }])
        }

        /// A mapping of the class at this path. The part of an entry is a tuple. A `Dictionary` is sorted
        /// as it is for a handle, because its order differs from run to run.
        public static func map<Entries: Sequence>(
            _ path: String, _ entries: Entries, _ part: (Entries.Element) -> Part
        ) -> Part {
            // With any other type of values, the hint says whether they are floats.
            if Entries.Element.self == (key: String, value: (any Sendable)?).self {
                WidenedNumbers.warn(of: entries, passedTo: nil)
            }
            var recipes = entries.map { part($0).recipe }
            if let keys = (entries as? any Keyed)?.neutralKeys {
                recipes = zip(keys, recipes).sorted { $0.0.precedes($1.0) }.map(\.1)
            }
            return Part(kind: "map", details: [path, recipes])
        }

        /// A `TypedDict`, without the keys whose part is nil.
        public static func fields(_ fields: [(String, Part?)]) -> Part {
            map("builtins:dict", fields.compactMap { key, part in part.map { tuple([plain(key), $0]) } }) {
                $0
            }
        }

        /// The Python class of a generated type.
        public static func type(_ type: Any.Type) -> Part {
            Part(kind: "class", details: [(type as? any Instance.Type)?.pythonShape])
        }

        /// A closure. The shape is that of the tuple of its arguments.
        public static func function<Function: Sendable>(
            _ function: Function, _ shape: String, isAsync: Bool,
            _ call: @escaping @Sendable (Function, Cursor) async throws -> Part
        ) -> Part {
            let closure = PythonFunction.variadic { all, _ in try await call(function, Cursor(all)).recipe }
            return Part(kind: "function", details: [closure, shape, isAsync])
        }

        /// Makes the object in the interpreter of a module.
        public func object(at place: Place) async throws -> PythonObject {
            try await runtime(of: place.imported()).callAttribute("make", arguments: [recipe, "the value"])
        }

        func made(beside target: PythonObject, _ place: String) async throws -> (any Sendable)? {
            if kind == "plain" { return details[0] }
            return try await runtime(of: target).callAttribute("make", arguments: [recipe, place])
        }
    }

    /// A generated union or `TypedDict` that may contain objects.
    public protocol Composite: Sendable {
        /// What Python makes of it.
        var pythonPart: Part { get }
    }
}

private protocol Keyed {
    var neutralKeys: [NeutralValue] { get }
}

extension Dictionary: Keyed {
    /// A key that cannot be encoded is reported when the part is sent.
    fileprivate var neutralKeys: [NeutralValue] {
        let arguments = PythonArguments()
        return keys.map { (try? arguments.encode($0, "a key")) ?? .null }
    }
}

extension PythonBinding.Argument {
    /// An argument that the interpreter makes before the call.
    public static func make<Value>(
        _ value: Value, as keyword: String? = nil, _ part: (Value) -> PythonBinding.Part
    ) -> Self {
        pass(untyped: part(value), as: keyword)
    }

    /// The same, or Python's default for nil.
    public static func make<Value>(
        unlessNil value: Value?, as keyword: String? = nil, _ part: (Value) -> PythonBinding.Part
    ) -> Self {
        value.map { make($0, as: keyword, part) } ?? pass(untyped: PythonBinding.omitted, as: keyword)
    }

    /// The same, `None` or Python's default.
    public static func make<Value>(
        unlessOmitted value: Omittable<Value>, as keyword: String? = nil,
        _ part: (Value) -> PythonBinding.Part
    ) -> Self {
        guard let value else { return pass(untyped: nil, as: keyword) }
        return make(unlessNil: value, as: keyword) { (inner: Value?) in .optional(inner, part) }
    }

    /// The values of `*args`.
    public static func make<Value>(all values: [Value], _ part: (Value) -> PythonBinding.Part) -> Self {
        all(untyped: values.map(part))
    }

    /// The values of `**kwargs`.
    public static func make<Value>(all values: [String: Value], _ part: (Value) -> PythonBinding.Part) -> Self
    {
        all(untyped: values.mapValues(part))
    }
}
