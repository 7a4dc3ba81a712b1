// A `Dictionary` and a `Set` have another order in each process. Equal values need equal bytes where a hash
// of them is stored.

/// Only the encoder can tell a set from a list.
protocol EncodableSet {}

extension Set: EncodableSet {}

extension NeutralValue {
    /// The same value with the entries of all its maps in the order of their encoded keys.
    package func sortingMaps() throws -> NeutralValue {
        func sorted(_ pairs: [NeutralPair]) throws -> [NeutralPair] {
            let inner = try pairs.map { NeutralPair(try $0.key.sortingMaps(), try $0.value.sortingMaps()) }
            return try Self.sorted(inner, by: \.key)
        }
        switch self {
        case .array(let elements): return .array(try elements.map { try $0.sortingMaps() })
        case .map(let pairs):
            return try otherEntries.map { .dictionary(try sorted($0)) } ?? .map(try sorted(pairs))
        default: return self
        }
    }

    /// For the list that a set has written.
    func sortingElements() throws -> NeutralValue {
        guard case .array(let elements) = self else { return self }
        return .array(try Self.sorted(elements) { try $0.sortingMaps() })
    }

    private static func sorted<One>(_ all: [One], by key: (One) throws -> NeutralValue) throws -> [One] {
        try all.map { (try key($0).encoded(), $0) }.sorted { $0.0.lexicographicallyPrecedes($1.0) }.map(\.1)
    }
}
