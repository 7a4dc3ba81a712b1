// A dictionary whose rows can be walked in an order that depends only on its history, not on hash values.

struct DenseTable<Key: Hashable, Row> {
    private(set) var rows: [Row] = []
    private var rowKeys: [Key] = []
    private var positions: [Key: Int] = [:]

    subscript(key: Key) -> Row? {
        get { positions[key].map { rows[$0] } }
        _modify {
            // Moved out of the array, so that arrays in the row are not copied.
            var row = take(key)
            yield &row
            if let row { insert(row, at: key) }
        }
    }

    /// The key must not be in use.
    mutating func insert(_ row: Row, at key: Key) {
        positions[key] = rows.count
        rows.append(row)
        rowKeys.append(key)
    }

    mutating func take(_ key: Key) -> Row? {
        guard let position = positions.removeValue(forKey: key) else { return nil }
        rows.swapAt(position, rows.count - 1)
        rowKeys.swapAt(position, rows.count - 1)
        rowKeys.removeLast()
        if position < rowKeys.count { positions[rowKeys[position]] = position }
        return rows.removeLast()
    }
}
