import FoundationEssentials

extension Graph where ID: LosslessStringConvertible {
    /// Reads a text file with a source, a target and perhaps a weight on each line.
    ///
    /// The first edge decides whether tabs, semicolons, commas or spaces separate the fields. Whatever could
    /// be misread is an error with its line. Python's `isthmus.graph.read` knows more formats.
    ///
    /// - Parameters:
    ///   - path: the file, in UTF-8.
    ///   - directed: if false, an edge and its reverse are the same.
    ///   - header: whether the first row names the columns; nil: it does not, and must not look as if it did.
    ///   - comments: whether a line that begins with `#` or `%` is skipped.
    ///   - repeats: what becomes of an edge that is given several times. Without weights, `.sum` counts them.
    /// - Throws: `GraphError`.
    public init(
        edgeList path: String, directed: Bool = true, header: Bool? = nil, comments: Bool = true,
        repeats: RepeatedEdges = .refuse
    ) throws {
        let data: Data
        do { data = try Data(contentsOf: URL(filePath: path)) } catch {
            throw GraphError("\(path) cannot be read: \(error)")
        }
        var reader = EdgeListReader<ID>(header: header, comments: comments)
        do { try reader.read(Array(data)) } catch {
            throw GraphError("\(path), line \(reader.line): \(error)")
        }
        let counts = repeats == .sum && reader.weights.isEmpty
        let weights = counts ? Array(repeating: 1, count: reader.ends.count / 2) : reader.weights
        do {
            try self.init(
                ends: reader.ends, weights: weights, nodes: [], directed: directed, repeats: repeats)
        } catch let error as GraphError {
            throw GraphError("\(path): \(error)")
        }
    }
}

private typealias Bytes = ArraySlice<UInt8>

private let (space, tab) = (UInt8(ascii: " "), UInt8(ascii: "\t"))
private let (lineFeed, carriageReturn) = (UInt8(ascii: "\n"), UInt8(ascii: "\r"))
private let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]
/// The usual names of the first two columns.
private let columnNames: Set = ["source target", "from to", "src dst", "node1 node2", "id1 id2", "head tail"]
private let elsewhere = "convert the file, for example with `isthmus.graph.read` in Python"

private struct EdgeListReader<ID: LosslessStringConvertible> {
    private(set) var ends: [ID] = []
    private(set) var weights: [Double] = []
    private(set) var line = 0
    private var header: Bool?
    private let comments: Bool
    /// From the first edge. A space stands for any run of spaces and tabs.
    private var layout: (separator: UInt8, columns: Int)?

    init(header: Bool?, comments: Bool) {
        self.header = header
        self.comments = comments
    }

    mutating func read(_ file: [UInt8]) throws(GraphError) {
        var rest = file.dropFirst(file.starts(with: byteOrderMark) ? byteOrderMark.count : 0)
        while !rest.isEmpty {
            let text = rest.prefix { $0 != lineFeed && $0 != carriageReturn }
            rest = rest[text.endIndex...]
            rest = rest.dropFirst(rest.starts(with: [carriageReturn, lineFeed]) ? 2 : 1)
            line += 1
            guard !text.contains(0) else {
                throw GraphError("it is not text in UTF-8; if compressed, unpack it")
            }
            if trimmed(text).isEmpty { continue }
            if try isComment(trimmed(text)) { continue }
            if header == true { header = false } else { try readEdge(text) }
        }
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

    private mutating func readEdge(_ text: Bytes) throws(GraphError) {
        if layout == nil {
            let choices = "\t;, ".utf8.map { (separator: $0, columns: split(text, at: $0).count) }
            layout = choices.first { $0.columns == 2 || $0.columns == 3 }
        }
        guard let layout else { throw GraphError("an edge has a source, a target and perhaps a weight") }
        var fields: [String] = []
        for bytes in split(text, at: layout.separator) {
            guard let field = String(validating: bytes, as: UTF8.self) else {
                throw GraphError("it is not text in UTF-8")
            }
            guard !field.isEmpty else { throw GraphError("a field is empty") }
            guard bytes.first != UInt8(ascii: "\"") else { throw GraphError("it has quotes: \(elsewhere)") }
            fields.append(field)
        }
        guard fields.count == layout.columns else {
            throw GraphError("it has \(fields.count) fields, but the first edge has \(layout.columns)")
        }
        if header == nil, columnNames.contains("\(fields[0]) \(fields[1])".lowercased()) {
            throw GraphError("it looks like the names of columns: pass `header: true` or `header: false`")
        }
        header = false
        for field in fields.prefix(2) {
            // 007 and 7 are two nodes, which a number cannot tell apart.
            guard let id = ID(field), id.description == field else {
                let other = line == 1 ? ", or pass `header: true`" : ""
                throw GraphError("\(field) is not an id of the type \(ID.self): read a Graph<String>\(other)")
            }
            ends.append(id)
        }
        guard fields.count == 3 else { return }
        guard let weight = Double(fields[2]), weight.isFinite else {
            throw GraphError("the weight \(fields[2]) is not a finite number")
        }
        weights.append(weight)
    }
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
