// How generated types read and write themselves. Synthesised `Codable` would not do: it cannot tell a field
// that is `None` from one that is left to Python's default.

import Wire

extension PythonBinding {
    /// An optional field that may also be left to Python, or that contains its own struct.
    @propertyWrapper
    public struct Field<Value: Codable & Hashable & Sendable>: Hashable, Sendable {
        /// Empty if it is omitted. An array also gives a recursive struct a finite size.
        fileprivate var given: [Value?]

        /// Nil for `None`, and for a field that is left to Python.
        public var wrappedValue: Value? {
            get { given.isEmpty ? nil : given[0] }
            set { given = [newValue] }
        }

        /// A value. nil is `None`.
        public init(_ value: Value?) { given = [value] }

        /// A value, or Python's default for nil.
        public init(unlessNil value: Value?) { given = value == nil ? [] : [value] }

        /// A value, `None` or Python's default.
        public init(unlessOmitted value: Omittable<Value>) {
            switch value {
            case .none: given = [nil]
            case .some(.none): given = []
            case .some(.some(let inner)): given = [inner]
            }
        }
    }

    /// A field of a pydantic model with a constant default. It is sent only if it was given or assigned,
    /// because the model knows which of its fields were set. That does not count in a comparison.
    @propertyWrapper
    public struct ModelField<Value: Codable & Hashable & Sendable>: Hashable, Sendable {
        /// An array gives a recursive struct a finite size.
        private var box: [Value]
        fileprivate var isSet: Bool

        /// The value, or the default.
        public var wrappedValue: Value {
            get { box[0] }
            set { (box, isSet) = ([newValue], true) }
        }

        /// A value. nil is `None`.
        public init(_ value: Value) { (box, isSet) = ([value], true) }

        /// A value, or the default for nil.
        public init(unlessNil value: Value?, or constant: Value) {
            (box, isSet) = ([value ?? constant], value != nil)
        }

        /// A value, `None` or the default.
        public init<Inner>(unlessOmitted value: Omittable<Inner>, or constant: Inner?) where Value == Inner? {
            switch value {
            case .none: self.init(nil)
            case .some(let given): self.init(unlessNil: given, or: constant)
            }
        }

        /// Compares the values.
        public static func == (left: Self, right: Self) -> Bool { left.box == right.box }

        /// Hashes the value.
        public func hash(into hasher: inout Hasher) { hasher.combine(box) }
    }

    private struct Key: OriginKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(_ name: String) { stringValue = name }
        init(stringValue: String) { self.init(stringValue) }
        init?(intValue: Int) { nil }
    }

    /// Reads fields by their Python names.
    public struct Reader {
        private let fields: KeyedDecodingContainer<Key>
        /// For the fields that have aliases, the path of keys at which the value has them.
        private var paths: [String: [String]] = [:]
        private let isByName: Bool

        /// Throws if the value has no fields. `aliases` are paths of keys, in pydantic's order.
        public init(_ decoder: any Decoder, aliases: [String: [[String]]] = [:]) throws {
            fields = try decoder.container(keyedBy: Key.self)
            // Python sends fields by name, and the alias of one may be the name of another.
            isByName = NeutralOrigin.isNeutral(decoder)
            for (name, choices) in aliases where !(isByName && fields.contains(Key(name))) {
                // A path that leads through something other than a map is absent, as in pydantic.
                paths[name] = (choices + choices.map { $0.map(Self.camelCase) }).first { path in
                    (try? holder(of: path))?.contains(Key(path[path.count - 1])) == true
                }
            }
        }

        private func holder(of path: [String]) throws -> KeyedDecodingContainer<Key> {
            try path.dropLast().reduce(fields) { try $0.nestedContainer(keyedBy: Key.self, forKey: Key($1)) }
        }

        /// The key as `convertFromSnakeCase` gives it to a decoder.
        private static func camelCase(_ key: String) -> String {
            let words = key.split(separator: "_").map { $0.lowercased() }
            guard words.count > 1 else { return key }
            return words[0] + words.dropFirst().map { $0.prefix(1).uppercased() + $0.dropFirst() }.joined()
        }

        private func path(of name: String) -> [String]? {
            if let path = paths[name] { return path }
            guard !isByName, !fields.contains(Key(name)) else { return nil }
            return fields.contains(Key(Self.camelCase(name))) ? [Self.camelCase(name)] : nil
        }

        private func contains(_ name: String) -> Bool { path(of: name) != nil || fields.contains(Key(name)) }

        /// A field that must be there.
        public func value<Value: Decodable>(_ name: String) throws -> Value {
            guard let path = path(of: name) else { return try fields.decode(Value.self, forKey: Key(name)) }
            return try holder(of: path).decode(Value.self, forKey: Key(path[path.count - 1]))
        }

        /// An absent field has its default.
        public func value<Value: Decodable>(_ name: String, or constant: Value) throws -> Value {
            contains(name) ? try value(name) : constant
        }

        /// A field that may be absent or `None`.
        public func optional<Value: Decodable>(_ name: String) throws -> Value? {
            guard path(of: name) == nil else { return try value(name) as Value? }
            return try fields.decodeIfPresent(Value.self, forKey: Key(name))
        }

        /// Like `optional`, but an absent field stays absent.
        public func field<Value>(_ name: String) throws -> Field<Value> {
            contains(name) ? Field(try optional(name)) : Field(unlessNil: nil)
        }

        /// An absent field has its default, and stays absent.
        public func field<Value>(_ name: String, or constant: Value) throws -> ModelField<Value> {
            contains(name)
                ? ModelField(try value(name)) : ModelField(unlessNil: nil, or: constant)
        }

        /// The fields that are not declared.
        public func others(than known: Set<String>) throws -> [String: DynamicValue] {
            var others: [String: DynamicValue] = [:]
            let known = known.union(known.compactMap { path(of: $0)?.first })
            for key in fields.allKeys where !known.contains(key.stringValue) {
                others[key.stringValue] = try fields.decode(DynamicValue.self, forKey: key)
            }
            return others
        }
    }

    /// Writes fields under their Python names.
    public struct Writer {
        private var fields: KeyedEncodingContainer<Key>
        private let isNeutral: Bool

        /// Begins a map.
        public init(_ encoder: any Encoder) {
            fields = encoder.container(keyedBy: Key.self)
            isNeutral = NeutralOrigin.isNeutral(encoder)
        }

        /// A computed field is for readers such as JSON's. Python computes it again.
        public mutating func write(_ name: String, computed value: (some Encodable)?) throws {
            if !isNeutral { try write(name, unlessNil: value) }
        }

        /// nil is `None`.
        public mutating func write(_ name: String, _ value: some Encodable) throws {
            try fields.encode(value, forKey: Key(name))
        }

        /// nil is left out.
        public mutating func write(_ name: String, unlessNil value: (some Encodable)?) throws {
            if let value { try write(name, value) }
        }

        /// nil is `None`, unless the field is omitted.
        public mutating func write<Value>(_ name: String, field: Field<Value>) throws {
            for value in field.given { try write(name, value) }
        }

        /// A field that was not set is left out.
        public mutating func write<Value>(_ name: String, field: ModelField<Value>) throws {
            if field.isSet { try write(name, field.wrappedValue) }
        }

        /// Throws if one of them would replace a declared field.
        public mutating func write(others: [String: DynamicValue], than known: Set<String>) throws {
            for (name, value) in others.sorted(by: { $0.key < $1.key }) {
                guard !known.contains(name) else {
                    let problem = "the extra field \(name) is a declared one: set that instead"
                    throw EncodingError.invalidValue(
                        value, .init(codingPath: fields.codingPath, debugDescription: problem))
                }
                try write(name, value)
            }
        }
    }

    /// The elements of a tuple. Throws if their number differs.
    public static func elements(_ decoder: any Decoder, _ count: Int) throws -> any UnkeyedDecodingContainer {
        let elements = try decoder.unkeyedContainer()
        if let found = elements.count, found != count {
            throw misfit(decoder, "expected a tuple of \(count) elements, found \(found)")
        }
        return elements
    }

    /// The first member of a union that can be read. The generator has checked that they cannot be confused.
    public static func member<Union>(
        _ decoder: any Decoder, _ readers: [(any SingleValueDecodingContainer) throws -> Union]
    ) throws -> Union {
        var errors: [any Error] = []
        for read in readers {
            do { return try read(decoder.singleValueContainer()) } catch { errors.append(error) }
        }
        let reasons = errors.map { "\($0)" }.joined(separator: "; ")
        throw misfit(decoder, "it fits no case of \(Union.self) (\(reasons))")
    }

    private static func misfit(_ decoder: any Decoder, _ problem: String) -> DecodingError {
        .dataCorrupted(.init(codingPath: decoder.codingPath, debugDescription: problem))
    }
}
