import Wire

extension PythonBinding {
    private struct Passed: Encodable, NeutralRepresentable {
        let object: PythonObject

        func neutralValue(_ dependencies: NeutralDependencies) -> NeutralValue {
            PythonPlaceholder.encode(.instance(object), dependencies)
        }
    }

    /// Writes an instance of a bound class as an argument.
    public static func encode(instance object: PythonObject, to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(Passed(object: object))
    }

    /// The Swift type of a Python class. Its copies refer to one object.
    public protocol Instance: Encodable, Sendable {
        /// How the interpreter recognises an object of the class.
        static var pythonShape: String { get }
        /// Where the object is.
        var pythonPlace: Place { get }
        /// Takes the object on trust.
        init(_ object: PythonObject)
    }

    /// A class of another package. Its members are those of a handle.
    @dynamicMemberLookup
    public protocol ForeignInstance: Instance {
        /// The handle.
        var object: PythonObject { get }
    }

    /// What Python can call: a `PythonObject`, a `PythonFunction`, or an instance with `__call__`.
    public protocol Callable: Sendable {}
}

extension PythonObject: PythonBinding.Callable {}
extension PythonFunction: PythonBinding.Callable {}

extension PythonBinding.Instance {
    /// Throws Python's `TypeError` unless the object is of this class.
    public init(checking object: PythonObject) async throws {
        self.init(try await PythonBinding.Cursor(object.resolved(), Self.pythonShape).object())
    }

    /// As an argument, an instance is its handle.
    public func encode(to encoder: any Encoder) throws {
        try PythonBinding.encode(instance: pythonPlace.object, to: encoder)
    }

    /// The same object as one of another class, such as a subclass; nil if it is none.
    public func cast<Other: PythonBinding.Instance>(to type: Other.Type) async throws -> Other? {
        let object = try pythonPlace.object
        let fits = try await PythonBinding.runtime(of: object)
            .callAttribute("fits", arguments: [object, Other.pythonShape], as: Bool.self)
        return fits ? Other(object) : nil
    }

    /// `str(object)`
    public func str() async throws -> String {
        try await PythonBinding("__str__", []).value(String.self, at: pythonPlace)
    }

    /// `repr(object)`
    public func repr() async throws -> String {
        try await PythonBinding("__repr__", []).value(String.self, at: pythonPlace)
    }

    private func compare(_ name: String, _ other: some PythonBinding.Instance) async throws -> Bool {
        try await PythonBinding.runtime(of: pythonPlace.object)
            .callAttribute("compare", arguments: [name, self, other], as: Bool.self)
    }

    /// Python's `==`.
    public static func == (left: Self, right: some PythonBinding.Instance) async throws -> Bool {
        try await left.compare("eq", right)
    }

    /// Python's `!=`.
    public static func != (left: Self, right: some PythonBinding.Instance) async throws -> Bool {
        try await left.compare("ne", right)
    }

    /// Python's `<`.
    public static func < (left: Self, right: some PythonBinding.Instance) async throws -> Bool {
        try await left.compare("lt", right)
    }

    /// Python's `<=`.
    public static func <= (left: Self, right: some PythonBinding.Instance) async throws -> Bool {
        try await left.compare("le", right)
    }

    /// Python's `>`.
    public static func > (left: Self, right: some PythonBinding.Instance) async throws -> Bool {
        try await left.compare("gt", right)
    }

    /// Python's `>=`.
    public static func >= (left: Self, right: some PythonBinding.Instance) async throws -> Bool {
        try await left.compare("ge", right)
    }
}

extension PythonBinding.ForeignInstance {
    /// Where the object is.
    public var pythonPlace: PythonBinding.Place { .init(object) }

    /// An attribute of the object.
    public subscript(dynamicMember name: String) -> PythonObject { object[attribute: name] }

    /// A copy of the object as a Swift value.
    public func value<Value: Decodable & Sendable>(as type: Value.Type = Value.self) async throws -> Value {
        try await object.value(as: type)
    }
}
