import Synchronization
import TaskModel
package import Wire

/// A part of the arguments that has no neutral form. It is encoded like a dependency, which works at any
/// depth of a `Codable` value. Whoever sends the arguments decides what becomes of it.
final class PythonPlaceholder: Sendable {
    enum Content: Sendable {
        case object(PythonObject)
        /// An instance of a bound class, which another interpreter refuses instead of changing a copy.
        case instance(PythonObject)
        case function(PythonFunction)
        /// A `tuple`, `slice` or `dict` that Python makes of these parts.
        case built(String, [NeutralValue])
    }

    let content: Content

    private static let numbers = Atomic(0)

    /// A number that is unique in this program.
    static func nextNumber() -> Int { numbers.add(1, ordering: .relaxed).newValue }

    private init(_ content: Content) { self.content = content }

    static func encode(_ content: Content, _ dependencies: NeutralDependencies) -> NeutralValue {
        // Session 0 has no tasks, and the nodes of graphs count upwards from its other end.
        var place = TaskID(session: SessionID(0), sequence: .max - UInt64(nextNumber()))
        if case .object(let object) = content, object.attributePath.isEmpty,
            case .object(let reference) = object.pathRoot
        {
            // A handle that occurs twice is copied once.
            let address = UInt64(UInt(bitPattern: ObjectIdentifier(reference)))
            place = TaskID(session: SessionID(0), sequence: 1 << 63 | address)
        }
        return .dependency(dependencies.index(of: place, owner: PythonPlaceholder(content)))
    }
}

extension PythonObject: Encodable {
    /// Always throws: a handle can only be encoded as an argument.
    public func encode(to encoder: any Encoder) throws {
        let context = EncodingError.Context(
            codingPath: encoder.codingPath,
            debugDescription: "a Python object can be an argument of a call or a task, not part of other "
                + "encoded data: await its value() and encode that")
        throw EncodingError.invalidValue(self, context)
    }
}

extension PythonObject: NeutralRepresentable {
    package func neutralValue(_ dependencies: NeutralDependencies) -> NeutralValue {
        PythonPlaceholder.encode(.object(self), dependencies)
    }
}

extension PythonFunction: Encodable {
    static let misplaced =
        "a PythonFunction can only be passed to a PythonObject: for a task, register the function"

    /// Always throws: a closure can only be an argument of a `PythonObject`.
    public func encode(to encoder: any Encoder) throws {
        throw EncodingError.invalidValue(
            self, .init(codingPath: encoder.codingPath, debugDescription: Self.misplaced))
    }
}

extension PythonFunction: NeutralRepresentable {
    package func neutralValue(_ dependencies: NeutralDependencies) -> NeutralValue {
        PythonPlaceholder.encode(.function(self), dependencies)
    }
}
