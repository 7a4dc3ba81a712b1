// How a part of the scheduler's process shows itself to operators. It offers views by name. The dashboard
// serves each at /api/NAME, and the control API through `Inspect`, so neither has to know the part.

internal import FoundationEssentials

package struct View: Sendable {
    package let name: String
    /// Whether it changes the cluster, which a read-only token does not allow.
    package let isAction: Bool
    private let parameters: [String]
    private let report: @Sendable (ViewArguments) async throws -> any Encodable & Sendable

    /// - Parameter parameters: the names of its arguments. Others are refused.
    package init(
        _ name: String, parameters: [String] = [], isAction: Bool = false,
        report: @escaping @Sendable (ViewArguments) async throws -> any Encodable & Sendable
    ) {
        self.name = name
        self.parameters = parameters
        self.isAction = isAction
        self.report = report
    }

    /// The report as JSON, with its names in snake case.
    package func answer(_ arguments: [String: String]) async throws(ViewFailure) -> [UInt8] {
        if let unknown = arguments.keys.sorted().first(where: { !parameters.contains($0) }) {
            let known = parameters.isEmpty ? "none" : parameters.joined(separator: ", ")
            throw ViewFailure(.invalid, "\(name) has no argument \"\(unknown.prefix(80))\"; it has \(known)")
        }
        let encoder = JSONEncoder()
        encoder.keyEncodingStrategy = .convertToSnakeCase
        encoder.outputFormatting = .withoutEscapingSlashes
        encoder.nonConformingFloatEncodingStrategy = .convertToString(
            positiveInfinity: "Infinity", negativeInfinity: "-Infinity", nan: "NaN")
        do {
            return Array(try encoder.encode(try await report(ViewArguments(values: arguments))))
        } catch {
            throw error as? ViewFailure ?? ViewFailure(.unavailable, "\(error)")
        }
    }

    /// Reads what `answer` has written.
    package static func decode<Report: Decodable>(_ json: String, as type: Report.Type) throws -> Report {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        decoder.nonConformingFloatDecodingStrategy = .convertFromString(
            positiveInfinity: "Infinity", negativeInfinity: "-Infinity", nan: "NaN")
        return try decoder.decode(type, from: Data(json.utf8))
    }
}

extension [View] {
    package func named(_ name: String) throws(ViewFailure) -> View {
        if let view = first(where: { $0.name == name }) { return view }
        let known = map(\.name).sorted().joined(separator: ", ")
        throw ViewFailure(.notFound, "this scheduler has no view \"\(name.prefix(80))\"; it has \(known)")
    }
}

package struct ViewArguments: Sendable {
    let values: [String: String]

    package subscript(name: String) -> String? { values[name] }

    package func text(_ name: String) throws(ViewFailure) -> String {
        guard let text = values[name] else { throw ViewFailure(.invalid, "give the argument `\(name)`") }
        return text
    }

    package func number(_ name: String, in range: ClosedRange<Int>, or usual: Int) throws(ViewFailure) -> Int
    {
        guard let text = values[name] else { return usual }
        guard let number = Int(text), range.contains(number) else {
            throw ViewFailure(
                .invalid, "`\(name)` must be a whole number from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }
}

/// Why a view has no answer. The message says what to do.
package struct ViewFailure: Error, Hashable, Sendable {
    package enum Code: Sendable { case invalid, notFound, unavailable }

    package let code: Code
    package let message: String

    package init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }
}
