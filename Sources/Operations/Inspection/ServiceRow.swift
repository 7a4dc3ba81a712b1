package import Wire

/// One element of the answer to a service's verb `list`, as views, metrics and commands read it.
package struct ServiceRow: Encodable, Sendable {
    /// The fields whose names in JSON say their unit, as those of all views and commands do.
    private static let renamed = [
        "bytes": "size_bytes", "since": "since_us", "next": "next_us", "last": "last_us",
        "enqueued": "enqueued_us", "due": "due_us", "ended": "ended_us", "expires": "expires_us",
        "time": "time_us",
    ]

    private let value: NeutralValue

    package init(_ value: NeutralValue) { self.value = value }

    package static func all(in list: NeutralValue?) -> [ServiceRow] {
        if case .array(let rows)? = list { rows.map(ServiceRow.init) } else { [] }
    }

    package func rows(_ key: String) -> [ServiceRow] { Self.all(in: value[key]) }

    package func text(_ key: String) -> String? { value[key]?.string }

    package func number(_ key: String) -> Int64? {
        if case .int(let number)? = value[key] { number } else { nil }
    }

    package func flag(_ key: String) -> Bool { value[key] == .bool(true) }

    /// The row for a view, which lacks these fields and those without a value.
    package func omitting(_ keys: String...) -> ServiceRow {
        guard case .map(let pairs) = value else { return self }
        return ServiceRow(.map(pairs.filter { $0.value != .null && !keys.contains($0.key.string ?? "") }))
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch value {
        case .null: try container.encodeNil()
        case .bool(let flag): try container.encode(flag)
        case .int(let number): try container.encode(number)
        case .unsigned(let number): try container.encode(number)
        case .float(let number): try container.encode(number)
        case .string(let text): try container.encode(text)
        case .array: try container.encode(Self.all(in: value))
        case .map(let pairs) where pairs.allSatisfy({ $0.key.string != nil }):
            let fields = pairs.compactMap { pair in
                pair.key.string.map { (Self.renamed[$0] ?? $0, ServiceRow(pair.value)) }
            }
            try container.encode(Dictionary(fields) { _, last in last })
        default:
            let problem = "a service has listed a value that has no form in JSON"
            throw EncodingError.invalidValue(
                value, .init(codingPath: encoder.codingPath, debugDescription: problem))
        }
    }
}
