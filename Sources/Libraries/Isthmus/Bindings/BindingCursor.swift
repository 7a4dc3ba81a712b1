import TaskModel

extension PythonBinding {
    /// Takes one Swift value from a cursor.
    public typealias Reading<Value> = @Sendable (Cursor) async throws -> Value

    /// Reads a result that contains objects. The interpreter checks it against its shape and lists its parts,
    /// with counts and the cases of unions between them, so that a list takes no round trip for each object.
    public final class Cursor: Sendable {
        private let remaining: ClientMutex<ArraySlice<PythonObject>>

        init(_ objects: [PythonObject]) { remaining = ClientMutex(objects[...]) }

        convenience init(_ object: PythonObject, _ shape: String, _ place: String = "an object") async throws
        {
            let parts = try await runtime(of: object)
                .callAttribute("flatten", arguments: [object, shape, place])
            self.init(try await parts.isNone() ? [object] : Self.elements(of: parts))
        }

        private static func elements(of list: PythonObject) async throws -> [PythonObject] {
            let count = try await list.elementCount()
            var elements: [PythonObject] = []
            while elements.count < count {
                let range = elements.count..<min(count, elements.count + Limits.unpackedObjectsMax)
                elements += try await (range.count == count ? list : list[range]).unpacked(count: range.count)
            }
            return elements
        }

        /// The next part.
        public func object() async throws -> PythonObject {
            guard let next = remaining.withLock({ $0.popFirst() }) else {
                throw Self.misfit("the bindings read more than their shape has: generate them again")
            }
            return next
        }

        /// A copy of the next part.
        public func value<Value: Decodable & Sendable>(_ type: Value.Type) async throws -> Value {
            try await object().value(as: type)
        }

        /// The next part as the type that the caller has chosen for a type variable.
        public func generic<Value: Sendable>(_ type: Value.Type) async throws -> Value {
            try await Self.read(object(), as: type)
        }

        nonisolated(nonsending) fileprivate static func read<Value>(
            _ object: PythonObject, as type: Value.Type
        ) async throws -> Value {
            let found: Any =
                switch type {
                case let type as any Instance.Type: try await type.init(checking: object)
                case let type as any Decodable.Type: try await object.value(as: type)
                case let type as any ObjectContainer.Type: try await type.read(object)
                default: object
                }
            guard let value = found as? Value else {
                throw misfit("\(type) cannot be read: use a Decodable type, a bound class or PythonObject")
            }
            return value
        }

        /// nil for `None`.
        public func optional<Value: Sendable>(_ read: Reading<Value>) async throws -> Value? {
            try await value(Bool.self) ? .some(read(self)) : .none
        }

        /// The elements of a collection.
        public func list<Value: Sendable>(_ read: Reading<Value>) async throws -> [Value] {
            var values: [Value] = []
            for _ in 0..<(try await value(Int.self)) { values.append(try await read(self)) }
            return values
        }

        /// The entries of a mapping.
        public func map<Key: Sendable, Value: Sendable>(
            _ read: Reading<(Key, Value)>
        ) async throws -> [Key: Value] {
            try Dictionary(await list(read)) { _, _ in
                throw Self.misfit("two keys are the same \(Key.self) in Swift: read them through a handle")
            }
        }

        /// The parts of the next object, which has a shape of its own.
        public func nested(_ shape: String) async throws -> Cursor { try await Cursor(object(), shape) }

        /// The items of an iterable, each of which is checked when it is asked for.
        public func stream<Item: Sendable>(
            _ shape: String?, _ read: @escaping Reading<Item>
        ) async throws -> AsyncThrowingStream<Item, any Error> {
            try await PythonBinding.stream(of: object()) { item in
                guard let shape else { return try await read(Cursor([item])) }
                return try await read(Cursor(item, shape, "an item"))
            }
        }

        /// A context manager.
        public func context<Value>(
            _ shape: String, _ read: @escaping Reading<Value>
        ) async throws -> Context<Value> {
            Context(try await object(), shape, read)
        }

        /// A closure that calls the next object.
        public func function<Function: Sendable>(
            _ make: @Sendable (Place) -> Function
        ) async throws -> Function {
            let callable = try await object()
            return make(Place(try await runtime(of: callable).callAttribute("caller", arguments: [callable])))
        }

        private static func misfit(_ problem: String) -> DecodingError {
            .dataCorrupted(.init(codingPath: [], debugDescription: problem))
        }
    }

    /// A context manager that gives its body a `Value`.
    public struct Context<Value: Sendable>: Sendable {
        /// The context manager itself.
        public let object: PythonObject
        private let shape: String
        private let read: Reading<Value>

        /// The shape is that of what the body gets.
        public init(_ object: PythonObject, _ shape: String, _ read: @escaping Reading<Value>) {
            (self.object, self.shape, self.read) = (object, shape, read)
        }

        /// `with` or `async with`, by the rules of `PythonObject.with`.
        @discardableResult
        nonisolated(nonsending) public func with<Result>(
            _ body: nonisolated(nonsending) (Value) async throws -> Result
        ) async throws -> Result {
            try await object.with { try await body(read(Cursor($0, shape, "the value of a context"))) }
        }
    }
}

/// What a type variable can stand for besides values and instances.
private protocol ObjectContainer {
    nonisolated(nonsending) static func read(_ object: PythonObject) async throws -> Self
}

extension Optional: ObjectContainer {
    nonisolated(nonsending) fileprivate static func read(_ object: PythonObject) async throws -> Self {
        try await object.isNone() ? .none : .some(PythonBinding.Cursor.read(object, as: Wrapped.self))
    }
}

extension Array: ObjectContainer {
    nonisolated(nonsending) fileprivate static func read(_ object: PythonObject) async throws -> Self {
        let cursor = try await PythonBinding.Cursor(object, "['list', 'collections.abc:Collection', ['any']]")
        var elements: [Element] = []
        for one in try await cursor.list({ try await $0.object() }) {
            elements.append(try await PythonBinding.Cursor.read(one, as: Element.self))
        }
        return elements
    }
}
