import TaskModel
import Wire

/// A `Codable` error of a Swift function, as it is part of the summary of a failed task.
struct CarriedError: Sendable, Hashable {
    /// The mangled name, which has the module and is the same in each build.
    private let typeName: String
    private let bytes: [UInt8]

    /// Nil if the error is not `Codable`, cannot be encoded, or is too large for a summary.
    init?(_ error: any Error) {
        guard let codable = error as? any Codable, let name = _mangledTypeName(type(of: error)),
            let bytes = try? NeutralValue(encoding: codable).encoded(),
            bytes.count <= Limits.errorMessageBytesMax
        else { return nil }
        typeName = name
        self.bytes = bytes
    }

    init?(in summary: NeutralValue?) {
        guard let name = summary?["swift_type"]?.string, case .bytes(let buffer)? = summary?["swift_error"]
        else { return nil }
        typeName = name
        bytes = buffer.array
    }

    var facts: [NeutralPair] {
        [
            NeutralPair(.string("swift_type"), .string(typeName)),
            NeutralPair(.string("swift_error"), .bytes(bytes)),
        ]
    }

    /// Nil if this program lacks the type, or the fields no longer fit it.
    fileprivate var decoded: (any Error)? {
        guard let type = _typeByName(typeName) as? any (Decodable & Error).Type else { return nil }
        return try? NeutralValue(decoding: bytes).decoded(as: type)
    }
}

extension Error {
    /// What the reader of a value throws for this error: the one that a Swift function has thrown, if that
    /// has kept its type.
    var restored: any Error {
        guard case .swift(let failure)? = self as? IsthmusError else { return self }
        return failure.carried?.decoded ?? self
    }

    /// The class and the message by which a summary describes this error, and what else it says.
    var summary: (type: String, message: String, facts: [NeutralPair], traceback: String) {
        switch self as? IsthmusError {
        case .python(let exception)?:
            let bases = ([exception.type] + exception.bases).map(NeutralValue.string)
            let kept = exception.attributes.sorted { $0.key < $1.key }.map { name, value -> NeutralValue in
                let bytes = try? NeutralValue(encoding: value).encoded()
                return .array([.string(name), bytes.map { .bytes($0) } ?? .null])
            }
            let omitted = exception.omittedAttributes.map { NeutralValue.array([.string($0), .null]) }
            let facts = [
                NeutralPair(.string("bases"), .array(bases)),
                NeutralPair(.string("attributes"), .array(kept + omitted)),
            ]
            return (exception.type, exception.message, facts, exception.traceback)
        default:
            // Without the cast, the type of an `any Error` is that protocol.
            let name = "\(type(of: self as Any))"
            return (name, SwiftFailure.text(of: self), CarriedError(self)?.facts ?? [], "")
        }
    }
}
