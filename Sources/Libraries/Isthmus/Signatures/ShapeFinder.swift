import TaskModel
import Wire

/// Finds the shapes of `Codable` types. One run of an initializer shows only one of its paths, so a type is
/// unknown if anything suggests that it has others, or that it writes something else than it reads.
final class ShapeFinder {
    private(set) var types: [RegistryDescription.NamedType] = []
    private var shapes: [ObjectIdentifier: Shape] = [:]
    private var depth = 0
    private let samples: Samples

    init(_ samples: Samples) { self.samples = samples }

    func shape(of type: any Any.Type) -> Shape {
        if let leaf = LeafType.of(type) { return Shape(kind: leaf.kind) }
        if let known = shapes[ObjectIdentifier(type)] { return known }
        depth += 1
        defer { depth -= 1 }
        guard depth <= Limits.describedDepthMax, types.count < Limits.describedTypesMax else {
            return unknown(type, "there are too many types, or too many inside each other")
        }
        if let content = (type as? any ContainerType.Type)?.content {
            if content.kind == .optional { return shape(of: content.element).optional }
            return Shape(kind: content.kind, of: [content.key, content.element].compactMap { $0.map(shape) })
        }
        let found: Shape
        do throws(UnknownForm) {
            found = try find(type)
        } catch {
            found = unknown(type, error.reason)
        }
        shapes[ObjectIdentifier(type)] = found
        return found
    }

    private func unknown(_ type: any Any.Type, _ reason: String) -> Shape {
        Shape(kind: .unknown, reason: "\(type): \(reason)")
    }

    private func find(_ type: any Any.Type) throws(UnknownForm) -> Shape {
        if type is any NeutralInitializable.Type { throw UnknownForm("it has a form of its own") }
        if let decodable = type as? any Decodable.Type { return try find(decodable: decodable) }
        if let encodable = type as? any Encodable.Type, let found = try find(encodable: encodable) {
            return found
        }
        throw UnknownForm("it is not Decodable")
    }

    private func find<Value: Encodable>(encodable type: Value.Type) throws(UnknownForm) -> Shape? {
        try enumeration(type)
    }

    private func find<Value: Decodable>(decodable type: Value.Type) throws(UnknownForm) -> Shape {
        if let found = try enumeration(type) { return found }
        let (value, probe) = try samples.probed(type)
        if Mirror(reflecting: value).displayStyle == .enum, !(type is any RawRepresentable.Type) {
            throw UnknownForm("it is an enum without raw values")
        }
        try checkReading(type, probe)
        try checkWriting(value, probe)
        func content(_ read: Probe.Read) -> Shape {
            probe.nullable.contains(read.key) ? shape(of: read.type).optional : shape(of: read.type)
        }
        guard probe.keys != nil || probe.reads.isEmpty else {
            shapes[ObjectIdentifier(type)] = unknown(type, "it is a single value that contains itself")
            return content(probe.reads[0])
        }
        // The type is listed before its fields, which may refer to it.
        let index = types.count
        let named = add(.init(name: qualifiedName(type)))
        shapes[ObjectIdentifier(type)] = named
        let fields = probe.reads.map { RegistryDescription.Member(name: $0.key, type: content($0)) }
        types[index].fields = fields
        return named
    }

    private func add(_ type: RegistryDescription.NamedType) -> Shape {
        types.append(type)
        return Shape(kind: .named, index: types.count - 1)
    }

    private func checkReading<Value: Decodable>(_ type: Value.Type, _ probe: Probe) throws(UnknownForm) {
        if let obstacle = probe.obstacle { throw UnknownForm(obstacle) }
        let read = Set(probe.reads.map(\.key))
        let unread = (probe.keys ?? []).filter { !read.contains($0) }
        if let key = unread.union(probe.tested.filter { !probe.nullable.contains($0) }).min() {
            throw UnknownForm("it does not always decode its key \(key)")
        }
        let several = UnknownForm("it accepts several forms")
        guard read.count == probe.reads.count, probe.keys == nil || !read.contains(nil) else { throw several }
        for index in probe.reads.indices {
            let other = Probe(samples, failing: index)
            _ = try? samples.running(type) { try Value(from: other) }
            let isSame = zip(other.reads, probe.reads).allSatisfy { $0.key == $1.key && $0.type == $1.type }
            guard isSame, other.reads.count <= probe.reads.count, other.obstacle == nil else { throw several }
        }
    }

    private func checkWriting<Value: Decodable>(_ value: Value, _ probe: Probe) throws(UnknownForm) {
        guard let encodable = value as? any Encodable else { return }
        let isSame = try samples.running(Value.self) {
            let written = try NeutralValue(encoding: encodable)
            if probe.keys != nil || probe.reads.isEmpty {
                guard case .map(let pairs) = written,
                    Set(pairs.map(\.key.string)).isSubset(of: probe.reads.map(\.key))
                else { return false }
            }
            return (try? written.decoded(as: Value.self)) != nil
        }
        if !isSame { throw UnknownForm("it encodes something else than it decodes") }
    }

    /// Nil unless the type is an enum without associated values.
    private func enumeration<Value>(_ type: Value.Type) throws(UnknownForm) -> Shape? {
        guard let all = plainCases(of: type) else { return nil }
        var kinds: Set<Shape.Kind> = []
        let cases = try samples.running(type) {
            try all.map { one in
                let raw: Any? = (one as? any RawRepresentable).map { $0.rawValue }
                let encodable = one as? any Encodable ?? raw as? any Encodable
                let written = try encodable.map { try NeutralValue(encoding: $0) } ?? .null
                switch written {
                case .string: kinds.insert(.string)
                case .int, .unsigned: kinds.insert(.integer)
                case .float(let number) where number.isFinite: kinds.insert(.float)
                default: throw UnknownForm("it is an enum without raw values")
                }
                if let decodable = type as? any Decodable.Type { _ = try written.decoded(as: decodable) }
                // A description of its own hides the name of the case.
                let isHidden = type is any CustomStringConvertible.Type
                return RegistryDescription.Case(
                    name: isHidden ? written.string ?? "\(one)" : "\(one)",
                    value: try written.decoded(as: DynamicValue.self))
            }
        }
        guard kinds.count == 1 else { throw UnknownForm("its cases have values of several types") }
        return add(.init(name: qualifiedName(type), cases: cases, raw: kinds.first))
    }
}
