import FoundationEssentials
import Isthmus
import Posix

extension Graph where ID: LosslessStringConvertible {
    /// Reads a text file with a source, a target and perhaps a weight on each line.
    ///
    /// The first edge decides whether tabs, semicolons, commas or spaces separate the fields. Whatever could
    /// be misread is an error with its line. Names such as "source" and "target" in a header decide the order
    /// of the columns. A doubtful header, or a first edge that may be one, is logged as a warning. Python's
    /// `isthmus.graph.read` knows more formats.
    ///
    /// - Parameters:
    ///   - path: the file, in UTF-8, or in UTF-16 with a byte order mark.
    ///   - directed: if false, an edge and its reverse are the same.
    ///   - header: whether the first row names the columns; nil: it does not, and must not look as if it did.
    ///   - comments: whether a line that begins with `#` or `%` is skipped.
    ///   - repeats: what becomes of an edge that is given several times. Without weights, `.sum` counts them.
    /// - Throws: `GraphError`.
    public init(
        edgeList path: String, directed: Bool = true, header: Bool? = nil, comments: Bool = true,
        repeats: RepeatedEdges = .refuse
    ) throws {
        let reader = EdgeListReader<ID>(header: header, wanted: nil, comments: comments, directed: directed)
        try self.init(reading: path, with: reader, repeats: repeats)
    }

    /// Reads the named columns of a text file whose first row is a header. It may have any further columns.
    ///
    /// - Parameters:
    ///   - path: the file, in UTF-8, or in UTF-16 with a byte order mark.
    ///   - source: the name of the column with the sources.
    ///   - target: the name of the column with the targets.
    ///   - weight: the name of the column with the weights; nil: the graph has none.
    ///   - directed: if false, an edge and its reverse are the same.
    ///   - comments: whether a line that begins with `#` or `%` is skipped.
    ///   - repeats: what becomes of an edge that is given several times. Without weights, `.sum` counts them.
    /// - Throws: `GraphError`.
    public init(
        edgeList path: String, source: String, target: String, weight: String? = nil, directed: Bool = true,
        comments: Bool = true, repeats: RepeatedEdges = .refuse
    ) throws {
        let wanted = WantedColumns(source: source, target: target, weight: weight)
        let reader = EdgeListReader<ID>(header: true, wanted: wanted, comments: comments, directed: directed)
        try self.init(reading: path, with: reader, repeats: repeats)
    }

    private init(reading path: String, with reader: EdgeListReader<ID>, repeats: RepeatedEdges) throws {
        let data: Data
        do { data = try Data(contentsOf: URL(filePath: path)) } catch {
            throw GraphError("\(path) cannot be read: \(error)")
        }
        var reader = reader
        do { try reader.read(Array(data)) } catch {
            throw GraphError("\(path), line \(reader.line): \(error)")
        }
        for doubt in reader.doubts { LibraryWarning.log("\(path), \(doubt)") }
        let counts = repeats == .sum && reader.weights.isEmpty
        let weights = counts ? Array(repeating: 1, count: reader.ends.count / 2) : reader.weights
        do {
            try self.init(
                ends: reader.ends, weights: weights, nodes: [], directed: reader.directed, repeats: repeats)
        } catch let error as GraphError {
            throw GraphError("\(path): \(error)")
        }
    }
}

private typealias Bytes = ArraySlice<UInt8>

private let (space, tab) = (UInt8(ascii: " "), UInt8(ascii: "\t"))
private let (lineFeed, carriageReturn) = (UInt8(ascii: "\n"), UInt8(ascii: "\r"))
private let quote = UInt8(ascii: "\"")
private let separators = Array("\t;, ".utf8)
/// The usual names of the first two columns.
private let columnNames: Set = ["source target", "from to", "src dst", "node1 node2", "id1 id2", "head tail"]
/// The number of edges whose ids decide whether a header is doubtful, as in Python.
private let sampledEdges = 100
private let elsewhere = "convert the file, for example with `isthmus.graph.read` in Python"

private let unclearHeader = GraphError(
    "it looks like the names of columns: pass `header: true` or `header: false`")

private struct EdgeListReader<ID: LosslessStringConvertible & Hashable> {
    private(set) var ends: [ID] = []
    private(set) var weights: [Double] = []
    private(set) var line = 0
    let directed: Bool
    private let header: Bool?
    private let wanted: WantedColumns?
    private let comments: Bool
    private var headerRow: (text: Bytes, line: Int)?
    /// The last comment above the edges, where NumPy and SNAP write the names of the columns.
    private var lastComment: (text: Bytes, line: Int)?
    /// From the first edge. A space stands for any run of spaces and tabs.
    private var layout: (separator: UInt8, width: Int, columns: EdgeColumns, namesLine: Int?)?
    /// The first row, if it has been read as an edge although its fields are usual names of columns.
    private var possibleHeader: Int?
    /// The line of the first edge, if it has only words and nothing says that the file has no header.
    private var firstWords: Int?

    init(header: Bool?, wanted: WantedColumns?, comments: Bool, directed: Bool) {
        self.header = header
        self.wanted = wanted
        self.comments = comments
        self.directed = directed
    }

    mutating func read(_ file: [UInt8]) throws(GraphError) {
        var rest = ByteOrderMark.utf8Text(of: file)[...]
        while !rest.isEmpty {
            let text = rest.prefix { $0 != lineFeed && $0 != carriageReturn }
            rest = rest[text.endIndex...]
            rest = rest.dropFirst(rest.starts(with: [carriageReturn, lineFeed]) ? 2 : 1)
            line += 1
            guard !text.contains(0) else {
                throw GraphError("it is not text in UTF-8; if compressed, unpack it")
            }
            if trimmed(text).isEmpty { continue }
            if try isComment(trimmed(text)) {
                lastComment = (text.drop { "#% \t".utf8.contains($0) }, line)
            } else if header == true, headerRow == nil {
                headerRow = commentedHeader(above: text) ?? (text, line)
                if headerRow?.line != line { try readEdge(text) }
            } else {
                try readEdge(text)
            }
        }
        // Words such as "start" and "end" may be nodes, but then other edges have them too.
        if let possibleHeader, ends.count > 2, Set(ends.prefix(2)).isDisjoint(with: ends.dropFirst(2)) {
            line = possibleHeader
            throw unclearHeader
        }
    }

    /// The warnings about what has been read, each with its line.
    var doubts: [String] {
        guard let layout else { return [] }
        let sample = Array(ends.prefix(2 * sampledEdges))
        var found: [String] = []
        if let doubt = layout.columns.doubt {
            let sources = Set(stride(from: 0, to: sample.count, by: 2).map { sample[$0] })
            let targets = stride(from: 1, to: sample.count, by: 2).map { sample[$0] }
            if !doubt.isDispelledBySharedID || sources.isDisjoint(with: targets) {
                found.append(
                    "line \(layout.namesLine ?? 1): the edges are taken to lead from \"\(doubt.source)\" to "
                        + "\"\(doubt.target)\", but one of these columns may hold no nodes, or their order "
                        + "may be the reverse. Name the ends with `source:` and `target:`")
            }
        }
        if let firstWords {
            // Columns between spaces rarely have names, and then not those of nodes.
            let recurs = !Set(ends.prefix(2)).isDisjoint(with: ends.dropFirst(2))
            if layout.separator != space || !recurs {
                found.append(
                    "line \(firstWords): it is read as an edge, but may be the names of the columns. Pass "
                        + "`header: true` or `header: false`")
            }
        }
        return found
    }

    /// The last comment, if it has the names that the user has given and the first row lacks them.
    private func commentedHeader(above row: Bytes) -> (text: Bytes, line: Int)? {
        guard let wanted, let lastComment else { return nil }
        func hasNames(_ text: Bytes) -> Bool {
            let words = String(decoding: text, as: UTF8.self).lowercased()
            return [wanted.source, wanted.target].allSatisfy { words.firstRange(of: $0.lowercased()) != nil }
        }
        return hasNames(lastComment.text) && !hasNames(row) ? lastComment : nil
    }

    private func isComment(_ text: Bytes) throws(GraphError) -> Bool {
        guard comments, text.first == UInt8(ascii: "#") || text.first == UInt8(ascii: "%") else {
            return false
        }
        let words = String(decoding: text, as: UTF8.self)
        guard !words.lowercased().hasPrefix("%%matrixmarket"), !words.hasPrefix("% bip") else {
            throw GraphError(
                "it is a Matrix Market file, or a bipartite one of KONECT: \(elsewhere)")
        }
        let first = words.prefix { $0 != " " && $0 != "\t" }
        guard first.allSatisfy({ $0 == "#" || $0 == "%" }) || ID(String(first)) == nil else {
            throw GraphError(
                "\(first) could be a comment or an id: put a space after the sign of a comment, or pass "
                    + "`comments: false`")
        }
        return true
    }

    private mutating func findLayout(firstEdge text: Bytes) throws(GraphError) {
        let widths = wanted == nil ? 2...3 : 2...Int.max
        guard let separator = separators.first(where: { widths.contains(split(text, at: $0).count) }) else {
            throw GraphError(
                "an edge has a source, a target and perhaps a weight. If a header names further columns, "
                    + "choose with `source:` and `target:`")
        }
        let edge = split(text, at: separator).map { String(decoding: $0, as: UTF8.self) }
        var columns = EdgeColumns(weight: edge.count == 3 ? 2 : nil)
        if header == nil {
            if columnNames.contains("\(edge[0]) \(edge[1])".lowercased()) { throw unclearHeader }
            if EdgeListHeader(edge).isWellKnown { possibleHeader = line }
        }
        var namesLine: Int?
        if let row = headerRow ?? (header == nil ? lastComment : nil) {
            do {
                if let named = try namedColumns(in: row.text, above: edge, separator: separator) {
                    columns = named
                    namesLine = row.line
                }
            } catch {
                line = row.line
                throw error
            }
        }
        if header == nil, namesLine == nil, edge.allSatisfy({ Double($0)?.isFinite != true }) {
            firstWords = line
        }
        layout = (separator, edge.count, columns, namesLine)
    }

    /// The columns that a header or a comment names; nil if it says nothing about them.
    private func namedColumns(
        in text: Bytes, above edge: [String], separator: UInt8
    ) throws(GraphError) -> EdgeColumns? {
        let choices = ([separator] + separators).map { split(text, at: $0) }
        let fields = choices.first { $0.count == edge.count } ?? choices[0]
        let names = EdgeListHeader(fields.map { String(decoding: unquoted($0), as: UTF8.self) })
        guard headerRow != nil || (fields.count == edge.count && names.isWellKnown) else { return nil }
        guard fields.count == edge.count else {
            // `header: true` also serves to skip a title, or a line of counts.
            guard wanted != nil || names.contradictsPositions else { return nil }
            throw GraphError("the header has \(fields.count) fields, but the first edge has \(edge.count)")
        }
        if let wanted { return try names.columns(wanted) }
        return try names.columns(above: edge, directed: directed)
    }

    private mutating func readEdge(_ text: Bytes) throws(GraphError) {
        if layout == nil { try findLayout(firstEdge: text) }
        guard let layout else { return }
        let fields = split(text, at: layout.separator)
        guard !fields.contains(where: { $0.first == quote }) else {
            throw GraphError("it has quotes: \(elsewhere)")
        }
        guard fields.count == layout.width else {
            throw GraphError("it has \(fields.count) fields, but the first edge has \(layout.width)")
        }
        for column in [layout.columns.source, layout.columns.target] {
            let field = try decoded(fields[column])
            // 007 and 7 are two nodes, which a number cannot tell apart.
            guard let id = ID(field), id.description == field else {
                let other = line == 1 ? ", or pass `header: true`" : ""
                throw GraphError("\(field) is not an id of the type \(ID.self): read a Graph<String>\(other)")
            }
            ends.append(id)
        }
        guard let column = layout.columns.weight else { return }
        let field = try decoded(fields[column])
        guard let weight = Double(field), weight.isFinite else {
            let other = line == 1 ? ". If this line names the columns, pass `header: true`" : ""
            throw GraphError("the weight \(field) is not a finite number\(other)")
        }
        weights.append(weight)
    }
}

private func decoded(_ bytes: Bytes) throws(GraphError) -> String {
    guard let field = String(validating: bytes, as: UTF8.self) else {
        throw GraphError("it is not text in UTF-8")
    }
    guard !field.isEmpty else { throw GraphError("a field is empty") }
    return field
}

private func unquoted(_ text: Bytes) -> Bytes {
    text.count > 1 && text.first == quote && text.last == quote ? text.dropFirst().dropLast() : text
}

private func trimmed(_ text: Bytes) -> Bytes {
    var text = text.drop { $0 == space || $0 == tab }
    while text.last == space || text.last == tab { text.removeLast() }
    return text
}

private func split(_ text: Bytes, at separator: UInt8) -> [Bytes] {
    if separator == space { return text.split { $0 == space || $0 == tab } }
    return text.split(separator: separator, omittingEmptySubsequences: false).map(trimmed)
}
