package import Wire

/// Named columns of equal length. It takes a frame of pandas, Polars or Arrow, and becomes one of pandas.
///
///     registry.register("withTax") { (sales: DataFrame) throws -> DataFrame in
///         var sales = sales
///         try sales.set("gross", to: sales.column("net", of: Double.self).map { $0 * 1.2 })
///         return sales
///     }
///
/// A column is converted only when it is read, so the others pass through unchanged. A function that knows
/// its columns can also take a struct with an array for each.
public struct DataFrame: Hashable, Sendable {
    /// Each key is a string, and each value a list, or an array with at least one dimension.
    private var columns: [NeutralPair] = []
    /// Python's descriptions of the columns that Swift has not set, with which it restores their types.
    private var types: [NeutralPair] = []
    /// Its description of the labels of rows and columns; null if the frame was made in Swift.
    private var axes = NeutralValue.null

    /// A frame without columns.
    public init() {}

    /// The names of the columns, in order.
    public var names: [String] { columns.compactMap(\.key.string) }
    /// The length of each column.
    public var rowCount: Int { columns.first.flatMap { Self.length(of: $0.value) } ?? 0 }

    /// The elements of a column. Use an optional type if some may be missing.
    ///
    /// - Throws: `DataFrameError` if there is no such column, or its elements are of another type.
    public func column<Element: Decodable>(
        _ name: String, of type: Element.Type = Element.self
    ) throws(DataFrameError) -> [Element] {
        guard let column = columns.first(where: { $0.key.string == name }) else {
            throw DataFrameError("there is no column \"\(name)\", only \(names)")
        }
        do {
            return try column.value.decoded(as: [Element].self)
        } catch {
            throw DataFrameError("the column \"\(name)\": \(error)")
        }
    }

    /// Replaces a column, or adds one at the end.
    ///
    /// - Throws: `DataFrameError` if its length is not that of the other columns.
    public mutating func set<Element: Encodable>(_ name: String, to elements: [Element])
        throws(DataFrameError)
    {
        let column: NeutralValue
        do {
            column = try Self.form(elements)
        } catch {
            throw DataFrameError("the column \"\(name)\": \(error)")
        }
        try insert(name, column)
        types.removeAll { $0.key.string == name }
    }

    /// Removes a column, if there is one of this name.
    public mutating func remove(_ name: String) {
        columns.removeAll { $0.key.string == name }
        types.removeAll { $0.key.string == name }
    }

    /// Whether both have the same columns, in the same order.
    public static func == (left: DataFrame, right: DataFrame) -> Bool { left.columns == right.columns }

    /// Hashes the columns.
    public func hash(into hasher: inout Hasher) { hasher.combine(columns) }

    private mutating func insert(_ name: String, _ column: NeutralValue) throws(DataFrameError) {
        guard let length = Self.length(of: column) else {
            throw DataFrameError("the column \"\(name)\" is \(column.kind), and not a list or an array")
        }
        let place = columns.firstIndex { $0.key.string == name }
        guard length == rowCount || columns.count == (place == nil ? 0 : 1) else {
            throw DataFrameError("the column \"\(name)\" has \(length) rows, and the others have \(rowCount)")
        }
        if let place {
            columns[place].value = column
        } else {
            columns.append(NeutralPair(.string(name), column))
        }
    }

    private static func length(of column: NeutralValue) -> Int? {
        if case .array(let elements) = column { return elements.count }
        if case .ndArray(let array) = column { return array.shape.first }
        return nil
    }

    /// Numbers become an array, which Python reads at once, and which keeps its type if it is empty.
    private static func form<Element: Encodable>(_ elements: [Element]) throws(NeutralError) -> NeutralValue {
        // A cast alone would also succeed for optionals, and for any empty array.
        func exactly<Number>(_ type: Number.Type) -> [Number]? {
            Element.self == type ? elements as? [Number] : nil
        }
        if let numbers = exactly(Double.self) { return .ndArray(try NeutralArray(numbers)) }
        if let numbers = exactly(Float.self) { return .ndArray(try NeutralArray(numbers)) }
        if let numbers = exactly(Int.self) { return .ndArray(try NeutralArray(numbers)) }
        if let numbers = exactly(Int64.self) { return .ndArray(try NeutralArray(numbers)) }
        if let numbers = exactly(Int32.self) { return .ndArray(try NeutralArray(numbers)) }
        if let numbers = exactly(UInt8.self) { return .ndArray(try NeutralArray(numbers)) }
        return try NeutralValue(encoding: elements)
    }
}

/// A column is missing, or has another type or length than expected.
public struct DataFrameError: Error, Hashable, CustomStringConvertible {
    /// Which column, and what does not match.
    public let description: String

    init(_ description: String) { self.description = description }
}

extension DataFrame: Codable, CustomStringConvertible {
    /// Its size and the names of its columns.
    public var description: String { "DataFrame(\(rowCount) rows of \(names))" }

    /// Decodes a dictionary of lists, from formats such as JSON.
    public init(from decoder: any Decoder) throws {
        try self.init(DynamicValue(from: decoder).neutralValue(NeutralDependencies()))
    }

    /// Encodes a dictionary of lists, for formats such as JSON.
    public func encode(to encoder: any Encoder) throws {
        var lists = columns
        for (place, column) in columns.enumerated() {
            if case .ndArray(let array) = column.value { lists[place].value = try array.nested() }
        }
        try DynamicValue(NeutralValue.map(lists)).encode(to: encoder)
    }
}

extension DataFrame: NeutralRepresentable, LabelledInitializable {
    package func neutralValue(_ dependencies: NeutralDependencies) -> NeutralValue {
        if types.isEmpty, axes == .null { return .frame(columns) }
        return NeutralValue.map(columns).labelled([
            NeutralPair(.string("frame"), .bool(true)), NeutralPair(.string("types"), .map(types)),
            NeutralPair(.string("axes"), axes),
        ])
    }

    package init(_ value: NeutralValue, labels: NeutralValue) throws {
        try self.init(value)
        types = labels["types"]?.entries ?? []
        axes = labels["axes"] ?? .null
    }

    package init(_ value: NeutralValue) throws {
        guard let entries = value.entries else {
            throw NeutralError("\(value.kind) where a frame or a map of columns is expected")
        }
        self.init()
        for entry in entries {
            guard let name = entry.key.string else {
                throw NeutralError("\(entry.key.kind) where the name of a column is expected")
            }
            do { try insert(name, entry.value.unlabelled.value) } catch {
                throw NeutralError(error.description)
            }
        }
    }
}
