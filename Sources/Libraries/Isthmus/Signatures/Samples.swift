import Posix
import TaskModel

extension Limits {
    /// Types inside each other that are described. A generic type can contain ever new ones.
    static let describedDepthMax = 64
    /// The structs and enums of one description, for the same reason.
    static let describedTypesMax = 4_096
    /// An initializer may read from a list until that fails.
    static let probedElementsMax = 1_024
}

/// Makes a value of each type, because an initializer asks for a field only when it has the one before.
final class Samples {
    private var made: [ObjectIdentifier: Any] = [:]
    private var unfinished: [any Any.Type] = []
    private let avoided: Set<String>

    /// - Parameter avoided: the names of types whose code must not run.
    init(avoiding avoided: Set<String>) { self.avoided = avoided }

    func sample<Value: Decodable>(of type: Value.Type) throws(UnknownForm) -> Value {
        let known =
            made[ObjectIdentifier(type)] ?? LeafType.of(type).map { $0.sample as Any }
            ?? (type as? any ContainerType.Type).map { $0.withoutContent as Any }
        if let known, let value = known as? Value { return value }
        let value = if let first = plainCases(of: type)?.first { first } else { try probed(type).value }
        made[ObjectIdentifier(type)] = value
        return value
    }

    /// Runs the initializer of a type.
    func probed<Value: Decodable>(_ type: Value.Type) throws(UnknownForm) -> (value: Value, probe: Probe) {
        var choice = 0
        while true {
            let probe = Probe(self, choice: choice)
            do {
                return (try running(type) { try Value(from: probe) }, probe)
            } catch {
                // Another case of a recursive enum may do without the recursion.
                choice += 1
                if !probe.reads.isEmpty || choice >= probe.keys?.count ?? 0 { throw error }
            }
        }
    }

    /// Runs code of a type. That may trap on a sample, so standard error tells whose code it is, and the
    /// reader can ask again without this type.
    func running<Value>(_ type: any Any.Type, _ body: () throws -> Value) throws(UnknownForm) -> Value {
        guard !avoided.contains(qualifiedName(type)) else { throw UnknownForm("it traps on sample values") }
        guard !unfinished.contains(where: { $0 == type }), unfinished.count < Limits.describedDepthMax else {
            throw UnknownForm("it contains itself")
        }
        unfinished.append(type)
        announce()
        defer {
            unfinished.removeLast()
            announce()
        }
        do {
            return try body()
        } catch {
            // The text of a foreign error may differ between runs.
            throw error as? UnknownForm ?? UnknownForm("it refuses sample values")
        }
    }

    private func announce() {
        StandardStream.error.write("isthmus probes: \(unfinished.last.map(qualifiedName) ?? "")\n")
    }
}

/// The name of a type with its module, but without the address that a private type has in it.
func qualifiedName(_ type: any Any.Type) -> String {
    String(reflecting: type).split(separator: ".").filter { !$0.hasPrefix("(unknown context") }
        .joined(separator: ".")
}
