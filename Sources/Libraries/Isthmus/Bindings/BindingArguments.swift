/// A parameter of generated bindings that takes a value or nil, and has another default in Python.
///
/// Pass what a `Value?` takes. There are three levels because the literal `nil` is the outer one, and a
/// variable that is nil the inner one. Both are `None`; that leaves the middle one for the default.
public typealias Omittable<Value> = Value???

extension Optional where Wrapped: ExpressibleByNilLiteral {
    /// As an `Omittable`: the argument is left out, so that Python uses its default.
    public static var pythonDefault: Self { .some(nil) }
}

extension PythonBinding {
    /// Sent only for a positional argument before one that is given; the bridge puts in the default.
    struct Omitted: Encodable, Sendable {
        func encode(to encoder: any Encoder) throws { try ["isthmus.default": true].encode(to: encoder) }
    }

    /// The default of a parameter without a Swift type: the argument is left out.
    public static var omitted: Any { Omitted() }

    /// A dictionary literal that keeps its order, also as the argument of a task.
    public struct Ordered<Value: Encodable & Sendable>: Encodable, Sendable {
        private let pairs: [(String, Value)]

        /// As in Python, a repeated key has its last value.
        public init(_ pairs: KeyValuePairs<some StringProtocol, Value>) {
            self.pairs = pairs.map { (String($0.key), $0.value) }
        }

        /// Writes the entries in their order.
        public func encode(to encoder: any Encoder) throws {
            var container = encoder.container(keyedBy: TextKey.self)
            for (key, value) in pairs { try container.encode(value, forKey: TextKey(stringValue: key)) }
        }
    }

    private struct TextKey: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) { self.stringValue = stringValue }
        init?(intValue: Int) { nil }
    }

    /// What is passed for one Python parameter. It is positional if it has no keyword.
    public struct Argument {
        let entries: [(keyword: String?, value: Any?)]

        /// A value. nil is `None`.
        public static func pass(_ value: some Encodable & Sendable, as keyword: String? = nil) -> Argument {
            pass(untyped: TaskArgument(value), as: keyword)
        }

        /// Anything that a call of a `PythonObject` takes, or `omitted`.
        public static func pass(untyped value: Any?, as keyword: String? = nil) -> Argument {
            Argument(entries: [(keyword, value)])
        }

        /// A value, or Python's default for nil.
        public static func pass(unlessNil value: (some Encodable & Sendable)?, as keyword: String? = nil)
            -> Argument
        {
            value.map { pass($0, as: keyword) } ?? pass(untyped: omitted, as: keyword)
        }

        /// A value, `None` or Python's default.
        public static func pass<Value: Encodable & Sendable>(
            unlessOmitted value: Omittable<Value>, as keyword: String? = nil
        ) -> Argument {
            guard let value else { return pass(DynamicValue.null, as: keyword) }
            return pass(unlessNil: value, as: keyword)
        }

        /// The values of `*args`.
        public static func all(_ values: [some Encodable & Sendable]) -> Argument {
            all(untyped: values.map { TaskArgument($0) })
        }

        /// The values of `**kwargs`.
        public static func all(_ values: [String: some Encodable & Sendable]) -> Argument {
            all(untyped: values.mapValues { TaskArgument($0) })
        }

        /// The values of `*args`, for an interpreter.
        public static func all(untyped values: [Any?]) -> Argument {
            Argument(entries: values.map { (nil, $0) })
        }

        /// The values of `**kwargs`, for an interpreter.
        public static func all(untyped values: [String: Any?]) -> Argument {
            Argument(entries: values.sorted { $0.key < $1.key }.map { ($0.key, $0.value) })
        }
    }
}
