internal import FoundationEssentials
internal import Isthmus
internal import Wire

/// One element of the answer to a service's verb `list`. As JSON, it has all fields of the answer.
struct ServiceRow: Encodable {
    /// The fields whose names in `--json` say their unit, as those of all commands do.
    private static let renamed = [
        "bytes": "size_bytes", "since": "since_us", "next": "next_us", "last": "last_us",
    ]

    private let fields: NeutralValue

    static func all(in list: NeutralValue?) -> [ServiceRow] {
        guard case .array(let rows)? = list else { return [] }
        return rows.map(ServiceRow.init)
    }

    func rows(_ key: String) -> [ServiceRow] { Self.all(in: fields[key]) }

    func number(_ key: String) -> Int64? {
        if case .int(let number)? = fields[key] { number } else { nil }
    }

    /// A text or a number for a table; empty for null.
    subscript(_ key: String) -> String {
        number(key).map { "\($0)" } ?? Pretty.escaped(fields[key]?.string ?? "")
    }

    func bytes(_ key: String) -> String { Pretty.bytes(UInt64(clamping: number(key) ?? 0)) }

    /// A point in time for a table; empty for null.
    func time(_ key: String) -> String { number(key).map(Pretty.time(microseconds:)) ?? "" }

    func encode(to encoder: any Encoder) throws {
        try DynamicValue(Self.renaming(fields)).encode(to: encoder)
    }

    private static func renaming(_ value: NeutralValue) -> NeutralValue {
        switch value {
        case .array(let elements): .array(elements.map(renaming))
        case .map(let pairs):
            .map(
                pairs.map { pair in
                    let key = renamed[pair.key.string ?? ""].map(NeutralValue.string) ?? pair.key
                    return NeutralPair(key, renaming(pair.value))
                })
        default: value
        }
    }
}

extension Pretty {
    /// For example "2026-03-01T03:00:00Z", for microseconds since 1970.
    static func time(microseconds: Int64) -> String {
        Date(timeIntervalSince1970: Double(microseconds / 1_000_000)).formatted(.iso8601)
    }
}
