internal import LocalCluster

/// A table with aligned columns.
struct Table {
    struct Column {
        let title: String
        let isNumber: Bool

        static func text(_ title: String) -> Column { Column(title: title, isNumber: false) }
        static func number(_ title: String) -> Column { Column(title: title, isNumber: true) }
    }

    let columns: [Column]
    private var rows: [[String]] = []

    init(_ columns: [Column]) { self.columns = columns }

    mutating func add(_ cells: [String]) {
        precondition(cells.count == columns.count, "a row has a cell for each column")
        rows.append(cells.map { $0.isEmpty ? "-" : Pretty.harmless($0) })
    }

    /// A line with the titles and a line for each row, without trailing spaces.
    var lines: [String] {
        let all = [columns.map(\.title)] + rows
        let widths = columns.indices.map { column in all.map { $0[column].count }.max() ?? 0 }
        return all.map { cells in
            var line = ""
            for (index, cell) in cells.enumerated() {
                let padding = String(repeating: " ", count: widths[index] - cell.count)
                line += columns[index].isNumber ? padding + cell : cell + padding
                line += "  "
            }
            while line.last == " " { line.removeLast() }
            return line
        }
    }

    func show() throws { try Screen.show(lines.joined(separator: "\n") + "\n") }

    /// Shows the tables that have rows, or the note if none has.
    static func show(_ tables: [Table], or note: String) throws {
        let texts = tables.filter { !$0.rows.isEmpty }.map { $0.lines.joined(separator: "\n") }
        try Screen.show((texts.isEmpty ? note : texts.joined(separator: "\n\n")) + "\n")
    }
}
