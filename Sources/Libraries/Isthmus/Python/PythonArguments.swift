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
        if kind == PythonObject.self, let object = argument as? PythonObject {
            return object.neutralValue(dependencies)
        }
        guard depth < Limits.neutralDepthMax else {
            throw NeutralError("values more than \(Limits.neutralDepthMax) deep inside each other")
        }
        switch argument {
        case let slice as PythonSlice: return built("slice", try forms(slice.parts, depth))
        case let value as any Encodable: return try NeutralValue(encoding: value, dependencies: dependencies)
        case let pairs as any Pairs:
            var parts: [NeutralValue] = []
            for (key, value) in pairs.erased {
                parts.append(try form((key as? AnyHashable)?.base ?? key, depth: depth + 1))
                parts.append(try form(value, at: key, depth))
            }
            return built("dict", parts)
        default: return try reflected(argument, depth)
        }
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

private protocol Pairs {
    var erased: [(Any, Any)] { get }
}

extension Dictionary: Pairs {
    fileprivate var erased: [(Any, Any)] { map { ($0.key, $0.value) } }
}

extension KeyValuePairs: Pairs {
    fileprivate var erased: [(Any, Any)] { map { ($0.key, $0.value) } }
}
