package import TaskModel

/// A type with a neutral form that `Codable` cannot express, such as arrays, dependencies and dynamic
/// values.
package protocol NeutralRepresentable {
    /// Throws `NeutralError` if the value has no neutral form here, for example a task of another client.
    func neutralValue(_ dependencies: NeutralDependencies) throws -> NeutralValue
}

/// Collects the tasks whose values are arguments of one submission, each once.
package final class NeutralDependencies {
    package private(set) var tasks: [TaskID] = []
    /// Objects that keep the values of the tasks from being released until the submission is sent; nil for
    /// tasks without such an object.
    package private(set) var owners: [(any AnyObject & Sendable)?] = []
    private var indices: [TaskID: UInt32] = [:]
    /// Whether Python builds the values from type hints. Then dictionaries are sorted, and a range that
    /// Python does not have is an error.
    let isForHints: Bool
    /// Whether the value is only hashed for the fingerprint of a step. Then the elements of each `Set` are
    /// written in an order that is the same in all processes.
    package let isForFingerprint: Bool

    /// Stored fingerprints of calls without hints cover the forms of `Codable`, which leaves out a field that
    /// is nil, and writes a range as the list of its bounds.
    var keepsCodableForms: Bool { isForFingerprint && !isForHints }

    /// Whether records carry their origins, which are of use only to hints and to Swift.
    let hasOrigins: Bool

    package init(forHints: Bool = false, forFingerprint: Bool = false, forSwift: Bool = false) {
        hasOrigins = (forHints || forSwift) && !forFingerprint
        isForHints = forHints
        isForFingerprint = forFingerprint
    }

    package func index(of task: TaskID, owner: (any AnyObject & Sendable)? = nil) -> UInt32 {
        if let known = indices[task] { return known }
        let index = UInt32(tasks.count)
        tasks.append(task)
        owners.append(owner)
        indices[task] = index
        return index
    }
}

extension NeutralValue {
    /// Encodes any `Encodable` value. Errors name the coding path.
    package init(
        encoding value: some Encodable, dependencies: NeutralDependencies = .init()
    ) throws(NeutralError) {
        do {
            self = try NeutralNode.form(value, at: [], dependencies).resolved(depth: 0)
        } catch let error as NeutralError {
            throw error
        } catch let error as EncodingError {
            throw NeutralError(error)
        } catch {
            throw NeutralError("\(type(of: value)) failed to encode itself: \(error)")
        }
    }
}

extension NeutralError {
    init(_ error: EncodingError) {
        switch error {
        case .invalidValue(_, let context):
            self.init(path: pathText(context.codingPath), context.debugDescription)
        @unknown default:
            self.init("\(error)")
        }
    }
}

/// Formats a coding path, for example `points[3].x`.
func pathText(_ path: [any CodingKey]) -> String {
    path.reduce(into: "") { text, key in
        if let index = key.intValue {
            text += "[\(index)]"
        } else {
            text += text.isEmpty ? key.stringValue : ".\(key.stringValue)"
        }
    }
}

struct NeutralKey: CodingKey {
    let stringValue: String
    let intValue: Int?

    init(stringValue: String) {
        self.stringValue = stringValue
        intValue = nil
    }
    init(intValue: Int) {
        stringValue = String(intValue)
        self.intValue = intValue
    }

    static let superKey = NeutralKey(stringValue: "super")
}

/// A node of the value under construction. `Codable` lets the containers of a value grow in any order, but
/// MessagePack needs their counts first. Therefore the tree is built before any bytes are written.
final class NeutralNode {
    enum Content {
        case unset
        case leaf(NeutralValue)
        case list([Child])
        case map([(key: NeutralValue, child: Child)])
    }
    /// Most values are scalars, which need no node of their own.
    enum Child {
        case leaf(NeutralValue)
        case node(NeutralNode)

        func resolved(depth: Int) throws(NeutralError) -> NeutralValue {
            switch self {
            case .leaf(let value): value
            case .node(let node): try node.resolved(depth: depth)
            }
        }
    }

    var content = Content.unset
    let path: [any CodingKey]
    let dependencies: NeutralDependencies

    init(path: [any CodingKey], _ dependencies: NeutralDependencies) {
        self.path = path
        self.dependencies = dependencies
    }

    func resolved(depth: Int) throws(NeutralError) -> NeutralValue {
        guard depth <= Limits.neutralDepthMax else {
            throw NeutralError(
                path: pathText(path),
                "lists and maps more than \(Limits.neutralDepthMax) deep inside each other")
        }
        switch content {
        case .unset: return .map([])
        case .leaf(let value): return value
        case .list(let children):
            var elements: [NeutralValue] = []
            elements.reserveCapacity(children.count)
            for child in children { elements.append(try child.resolved(depth: depth + 1)) }
            return .array(elements)
        case .map(let entries):
            var pairs: [NeutralPair] = []
            pairs.reserveCapacity(entries.count)
            for entry in entries {
                pairs.append(NeutralPair(entry.key, try entry.child.resolved(depth: depth + 1)))
            }
            return .map(pairs)
        }
    }

    static func form<T: Encodable>(
        _ value: T, at path: [any CodingKey], _ dependencies: NeutralDependencies
    ) throws -> Child {
        if let scalar = scalar(value) { return .leaf(scalar) }
        if let own = value as? any NeutralRepresentable {
            do {
                return .leaf(try own.neutralValue(dependencies))
            } catch let error as NeutralError {
                throw NeutralError(path: pathText(path) + error.path, error.problem)
            }
        }
        // A recursive value would overflow the stack here, before `resolved` could reject it.
        guard path.count <= Limits.neutralDepthMax else {
            throw NeutralError(
                path: pathText(path), "values more than \(Limits.neutralDepthMax) deep inside each other")
        }
        if T.self is any EncodableDictionary.Type, let own = value as? any EncodableDictionary {
            return .leaf(try own.form(at: path, dependencies))
        }
        if T.self is any RangeExpression.Type, !dependencies.keepsCodableForms {
            if let range = value as? any IntegerRange { return .leaf(try range.form()) }
            guard !dependencies.isForHints else {
                throw NeutralError(
                    path: pathText(path),
                    "Python has no \(T.self): pass its bounds, or as an index a PythonSlice")
            }
        }
        let node = NeutralNode(path: path, dependencies)
        try value.encode(to: node)
        if case .leaf(.string(let text)) = node.content, isByteBuffer(T.self) {
            return .leaf(.bytes(bytes(ofBase64: text)))
        }
        ForwardingWrappers.check(value, writtenTo: node)
        if dependencies.isForFingerprint, value is any EncodableSet {
            return .leaf(try node.resolved(depth: path.count).sortingElements())
        }
        return .node(node)
    }

    /// Handles types that need no container, and arrays for which a container would take most of the time.
    /// Comparing types first is faster than casts that fail.
    static func scalar<T: Encodable>(_ value: T) -> NeutralValue? {
        if T.self == String.self { return (value as? String).map { .string($0) } }
        if T.self == Int.self { return (value as? Int).map { .int(Int64($0)) } }
        if T.self == Double.self { return (value as? Double).map { .float($0) } }
        if T.self == Bool.self { return (value as? Bool).map { .bool($0) } }
        if T.self == [UInt8].self { return (value as? [UInt8]).map { .bytes($0) } }
        if T.self == [Double].self { return (value as? [Double]).map { .array($0.map { .float($0) }) } }
        if T.self == [Int].self { return (value as? [Int]).map { .array($0.map { .int(Int64($0)) }) } }
        if T.self == [String].self { return (value as? [String]).map { .array($0.map { .string($0) }) } }
        return nil
    }
}

extension NeutralNode: Encoder {
    var codingPath: [any CodingKey] { path }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        if case .unset = content { content = .map([]) }
        return KeyedEncodingContainer(NeutralMapWriter<Key>(node: self))
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        if case .unset = content { content = .list([]) }
        return NeutralListWriter(node: self)
    }

    func singleValueContainer() -> any SingleValueEncodingContainer { NeutralScalarWriter(node: self) }

    func append(_ child: Child) {
        switch content {
        case .list(var children):
            // Release the old storage first; otherwise each append would copy it.
            content = .unset
            children.append(child)
            content = .list(children)
        case .unset, .leaf, .map: preconditionFailure("a list is written into what is no list")
        }
    }

    func insert(_ child: Child, for key: some CodingKey) {
        let key = key.neutral
        switch content {
        case .map(var entries):
            content = .unset
            if let known = entries.firstIndex(where: { entries.count < 16 && $0.key == key }) {
                entries[known].child = child
            } else {
                entries.append((key, child))
            }
            content = .map(entries)
        case .unset, .leaf, .list: preconditionFailure("a map is written into what is no map")
        }
    }

    var count: Int {
        switch content {
        case .list(let children): children.count
        case .map(let entries): entries.count
        case .unset, .leaf: 0
        }
    }
}
