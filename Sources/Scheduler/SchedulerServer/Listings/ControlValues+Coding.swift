// How the parts of listings that come from lower modules are written. The module PlainControl sends listings
// as JSON, so a change here, or of the properties of a listing, is a change of its format.

package import SchedulerCore
package import TaskModel
package import Wire

/// A type that is written as one value of another type.
package protocol CodedAsValue: Codable {
    associatedtype Coded: Codable

    var coded: Coded { get }
    init?(coded: Coded)
}

extension CodedAsValue {
    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        guard let value = Self(coded: try container.decode(Coded.self)) else {
            throw DecodingError.dataCorruptedError(in: container, debugDescription: "it is no \(Self.self)")
        }
        self = value
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(coded)
    }
}

extension SessionID: CodedAsValue {
    package var coded: String { description }
    package init?(coded: String) { self.init(coded) }
}

extension TaskID: CodedAsValue {
    package var coded: String { description }
    package init?(coded: String) { self.init(coded) }
}

extension Epoch: CodedAsValue {
    package var coded: UInt64 { rawValue }
    package init?(coded: UInt64) { self.init(coded) }
}

extension Interval: CodedAsValue {
    package var coded: Int64 { nanoseconds }
    package init?(coded: Int64) { self.init(nanoseconds: coded) }
}

extension StoreReport: CodedAsValue {
    package struct Coded: Codable {
        let figures: [String: Int]
        let trouble: String
    }

    package var coded: Coded {
        let figures = Self.figures.map { ($0.name, self[keyPath: $0.figure]) }
        return Coded(figures: Dictionary(uniqueKeysWithValues: figures), trouble: trouble)
    }

    package init?(coded: Coded) {
        self.init()
        for (name, figure) in Self.figures { self[keyPath: figure] = coded.figures[name] ?? 0 }
        trouble = coded.trouble
    }
}

extension OutputPiece: CodedAsValue {
    package struct Coded: Codable {
        let task: TaskID
        let attempt: UInt32
        let kind: OutcomePart
        let offset: Int
        let bytes: [UInt8]
    }

    package var coded: Coded {
        Coded(task: attempt.task, attempt: attempt.number, kind: kind, offset: offset, bytes: bytes)
    }

    package init?(coded: Coded) {
        let attempt = AttemptID(task: coded.task, number: coded.attempt)
        self.init(attempt, coded.kind, offset: coded.offset, bytes: coded.bytes)
    }
}

// These are written as their numbers in the wire protocol.
extension Codec: Codable {}
extension ExecutorKind: Codable {}
extension OutcomePart: Codable {}
extension OutcomeReason: Codable {}
extension OutcomeStatus: Codable {}
extension PauseReasons: Codable {}
