import Logging
import TaskModel
import Wire

/// Encodes arguments of any static type. Tuples and literals such as `[1, "a", handle]` conform to no
/// protocol, so they are taken apart at run time.
struct PythonArguments {
    let dependencies = NeutralDependencies(forHints: true)

    func encode(_ argument: Any?, _ place: @autoclosure () -> String) throws(IsthmusError) -> NeutralValue {
        do {
            return try form(argument, depth: 0)
        } catch {
            throw .argumentNotEncodable(
                path: error.path.isEmpty ? place() : "\(place()), \(error.path)", problem: error.problem)
        }
    }

    private func form(_ argument: Any?, depth: Int) throws(NeutralError) -> NeutralValue {
        guard let argument else { return .null }
        // Comparing types is faster than casts that fail.
        let kind = type(of: argument)
        if kind == Int.self, let number = argument as? Int { return .int(Int64(number)) }
        if kind == Double.self, let number = argument as? Double { return .float(number) }
        if kind == String.self, let text = argument as? String { return .string(text) }
        if kind == TaskArgument.self, let content = (argument as? TaskArgument)?.content,
            Self.isScalar(type(of: content))
        {
            return try form(content, depth: depth)
        }
        if kind == PythonObject.self, let object = argument as? PythonObject {
            return object.neutralValue(dependencies)
        }
        // It serves both as a sequence of numbers and as bytes, as the Swift type does.
        if kind == [UInt8].self, let bytes = argument as? [UInt8] {
            return built("bytearray", [.bytes(bytes)])
        }
        guard depth < Limits.neutralDepthMax else {
            throw NeutralError("values more than \(Limits.neutralDepthMax) deep inside each other")
        }
        switch argument {
        case let slice as PythonSlice: return built("slice", try forms(slice.parts, depth))
        case is PythonEllipsis: return built("ellipsis", [])
        case let literal as PythonLiteral: return try form(literal.content, depth: depth)
        case let spread as PythonKeywords where depth == 0: return try spreading("**", spread.mapping)
        case let spread as PythonStarred where depth == 0: return try spreading("*", spread.iterable)
        case let value as any Encodable where !Self.hasByteArrays(kind):
            return try NeutralValue(encoding: value, dependencies: dependencies)
        case let pairs as any Pairs:
            var parts: [[NeutralValue]] = []
            for (key, value) in pairs.erased {
                let name = try form((key as? AnyHashable)?.base ?? key, depth: depth + 1)
                parts.append([name, try form(value, at: key, depth)])
            }
            if pairs is any Unordered { parts.sort { $0[0].precedes($1[0]) } }
            return built("dict", Array(parts.joined()))
        default: return try reflected(argument, depth)
        }
    }

    private static func hasByteArrays(_ kind: Any.Type) -> Bool {
        kind == [UInt8].self || (kind as? any Container.Type).map { hasByteArrays($0.elementType) } == true
    }

    private static func isScalar(_ kind: Any.Type) -> Bool {
        kind == Int.self || kind == Double.self || kind == String.self
    }

    private func spreading(_ stars: String, _ values: Any) throws(NeutralError) -> NeutralValue {
        built(stars, [try form(values, depth: 1), .bool(values is PythonObject)])
    }

    /// The functions that make columns or rows of the keys of their first argument, unless they were named.
    private static let unwarned = ClientMutex<Set<String>>([
        "DataFrame", "Series", "OrderedDict", "from_dict", "from_pydict", "table", "agg", "concat",
    ])

    static func warnOfOrder(_ argument: Any?, passedTo name: String) {
        guard let argument, !isScalar(type(of: argument)), unwarned.withLock({ $0.contains(name) }),
            (argument as? any Unordered)?.count ?? 0 > 1,
            unwarned.withLock({ $0.remove(name) }) != nil
        else { return }
        Logger(label: "isthmus").warning(
            """
            \(name) got a Swift Dictionary, which has no order, so its keys were sorted. To keep the order \
            of a literal, write `as PythonLiteral` after it
            """)
    }

    private func reflected(_ argument: Any, _ depth: Int) throws(NeutralError) -> NeutralValue {
        if argument is Void { return .null }
        let mirror = Mirror(reflecting: argument)
        let children: [Any?] = mirror.children.map(\.value)
        switch mirror.displayStyle {
        case .optional?: return try form(children.first ?? nil, depth: depth + 1)
        case .tuple?: return built("tuple", try forms(children, depth))
        case .collection?: return .array(try forms(children, depth))
        case .struct? where children.count == 1 && children[0] is RemoteActor:
            throw NeutralError(
                "\(type(of: argument)) is an actor in another process: name its class in the hint of this "
                    + "parameter, and generate the bindings again")
        default:
            throw NeutralError(
                "\(type(of: argument)) is not Encodable: make it so, or wrap a closure in PythonFunction")
        }
    }

    private func forms(_ elements: [Any?], _ depth: Int) throws(NeutralError) -> [NeutralValue] {
        var forms: [NeutralValue] = []
        for element in elements { forms.append(try form(element, at: forms.count, depth)) }
        return forms
    }

    private func form(_ element: Any?, at key: Any, _ depth: Int) throws(NeutralError) -> NeutralValue {
        do {
            return try form(element, depth: depth + 1)
        } catch {
            let dot = error.path.isEmpty || error.path.hasPrefix("[") ? "" : "."
            throw NeutralError(path: "[\(key)]\(dot)\(error.path)", error.problem)
        }
    }

    private func built(_ type: String, _ parts: [NeutralValue]) -> NeutralValue {
        PythonPlaceholder.encode(.built(type, parts), dependencies)
    }
}

struct PythonEllipsis {}

struct OrderedPairs: Pairs {
    let erased: [(Any, Any?)]
}

private protocol Pairs {
    var erased: [(Any, Any?)] { get }
}

private protocol Unordered {
    var count: Int { get }
}

private protocol Container {
    static var elementType: Any.Type { get }
}

extension Dictionary: Pairs, Unordered, Container {
    fileprivate static var elementType: Any.Type { Value.self }
    fileprivate var erased: [(Any, Any?)] { map { ($0.key, $0.value) } }
}

extension KeyValuePairs: Pairs {
    fileprivate var erased: [(Any, Any?)] { map { ($0.key, $0.value) } }
}

extension Array: Container {
    fileprivate static var elementType: Any.Type { Element.self }
}

extension Optional: Container {
    fileprivate static var elementType: Any.Type { Wrapped.self }
}
