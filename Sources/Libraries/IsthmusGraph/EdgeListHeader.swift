/// The positions of an edge's parts among the fields of a line.
struct EdgeColumns: Equatable {
    var source = 0
    var target = 1
    var weight: Int?
    var doubt: DoubtedEnds?
}

/// The names of two columns that are taken as the ends by their positions, although one may hold no nodes.
struct DoubtedEnds: Equatable {
    let source: String
    let target: String
    /// Whether the doubt ends if some id occurs in both columns.
    let isDispelledBySharedID: Bool
}

/// The columns as the user has named them.
struct WantedColumns {
    let source: String
    let target: String
    let weight: String?
}

/// Finds the columns of an edge list from their names.
///
/// Python's reader knows the same words, and `edge_list_headers.txt` in its tests drives both.
struct EdgeListHeader {
    private let names: [ColumnName]

    init(_ names: [String]) { self.names = names.map(ColumnName.init) }

    /// Whether the names begin with those of the two ends, or are all well known and include an end.
    var isWellKnown: Bool {
        if Set(names.prefix(2).map(\.certainEnd)) == [.source, .target] { return true }
        return names.contains { $0.end != nil }
            && names.allSatisfy { $0.end != nil || $0.isWeight || $0.isAttribute }
    }

    /// Whether a name would be contradicted if the fields were read as source, target and weight.
    var contradictsPositions: Bool {
        names.prefix(2).contains(where: \.isWeight) || names.dropFirst(2).contains { $0.certainEnd != nil }
            || names.first?.certainEnd == .target || names.dropFirst().first?.certainEnd == .source
    }

    func columns(_ wanted: WantedColumns) throws(GraphError) -> EdgeColumns {
        var found = EdgeColumns(
            source: try position(of: wanted.source), target: try position(of: wanted.target))
        if let weight = wanted.weight { found.weight = try position(of: weight) }
        guard Set([found.source, found.target, found.weight]).count == 3 else {
            throw GraphError("the source, the target and the weight must be different columns")
        }
        return found
    }

    /// The columns that the names give. `edge` is the first edge, which has as many fields as the header.
    func columns(above edge: [String], directed: Bool) throws(GraphError) -> EdgeColumns {
        var found: EdgeColumns
        if let named = namedEnds() {
            found = named
        } else {
            found = try endsByPosition(above: edge, directed: directed)
        }
        found.weight = names.indices.first { $0 != found.source && $0 != found.target }
        // A column in front of the ends numbers the rows, unless its name says more than "id".
        if let weight = found.weight, names[weight].isDetail || (weight == 0 && names[0].words.isEmpty) {
            throw refusal("the column \"\(names[weight].text)\" does not seem to hold weights")
        }
        return found
    }

    private func position(of name: String) throws(GraphError) -> Int {
        let exact = names.indices.filter { names[$0].text == name }
        let alike = names.indices.filter { names[$0].text.lowercased() == name.lowercased() }
        let found = exact.isEmpty ? alike : exact
        guard found.count == 1 else {
            let count = found.isEmpty ? "no column" : "several columns"
            throw GraphError("\"\(name)\" names \(count). The columns are \(listed)")
        }
        return found[0]
    }

    /// The ends, if one column is named as each.
    private func namedEnds() -> EdgeColumns? {
        let candidates = names.indices.filter { !names[$0].isWeight && !names[$0].isAttribute }
        func only(_ end: ColumnName.End) -> Int? {
            let certain = candidates.filter { names[$0].certainEnd == end }
            let found = certain.isEmpty ? candidates.filter { names[$0].end == end } : certain
            return found.count == 1 ? found[0] : nil
        }
        guard let source = only(.source), let target = only(.target) else { return nil }
        return EdgeColumns(source: source, target: target)
    }

    /// The first two columns beside the weights, with a doubt if a name says that they are something else.
    private func endsByPosition(above edge: [String], directed: Bool) throws(GraphError) -> EdgeColumns {
        let free = names.indices.filter { !names[$0].isWeight }
        let named = free.first { names[$0].certainEnd != nil } ?? free.first { names[$0].end != nil }
        let missing = named.map { names[$0].end == .source ? "target" : "source" } ?? "source or target"
        let lacksColumn = refusal("the header has no column \(missing)")
        guard free.count >= 2 else { throw lacksColumn }
        var ends = EdgeColumns(source: free[0], target: free[1])
        let (first, second) = (names[ends.source], names[ends.target])
        let areAttributes = free.prefix(2).map { names[$0].isAttribute || isDate(edge[$0]) }
        // A pair of dates may be the two ends, but a date beside a named end describes the edge.
        let isDoubtful = first.end != nil || second.end != nil || ends != EdgeColumns()
        let hasOneAttribute = areAttributes[0] != areAttributes[1]
        // A table with only two columns has no other reading.
        if names.count > 2, isDoubtful, hasOneAttribute { throw lacksColumn }
        if named == 2, ends == EdgeColumns(), names[2].certainEnd != nil { throw lacksColumn }
        let isRepeated = first.certainEnd != nil && first.certainEnd == second.certainEnd
        let isMisplaced = directed && (first.certainEnd == .target || second.certainEnd == .source)
        let isContradicted = hasOneAttribute || isRepeated || isMisplaced
        let hasCertainEnd = first.certainEnd != nil || second.certainEnd != nil
        let hasOneEnd = hasCertainEnd && Set([first.end, second.end].compactMap { $0 }).count == 1
        if isContradicted || hasOneEnd {
            ends.doubt = DoubtedEnds(
                source: first.text, target: second.text, isDispelledBySharedID: !isContradicted)
        }
        return ends
    }

    private var listed: String { names.map { "\"\($0.text)\"" }.joined(separator: ", ") }

    private func refusal(_ cause: String) -> GraphError {
        GraphError("\(cause). The columns are \(listed): name them with `source:`, `target:` and `weight:`")
    }
}

private func isDate(_ field: String) -> Bool {
    let parts = field.prefix { $0 != " " && $0 != "T" }.split { "-/.".contains($0) }
    guard parts.count == 3, parts.allSatisfy({ $0.allSatisfy(\.isNumber) }) else { return false }
    let lengths = parts.map(\.count)
    return lengths[1] <= 2 && max(lengths[0], lengths[2]) == 4 && min(lengths[0], lengths[2]) <= 2
}

/// What the name of a column says about its content.
private struct ColumnName {
    enum End { case source, target }

    private static let certainEnds: [String: End] = [
        "source": .source, "src": .source, "from": .source, "target": .target, "to": .target, "dst": .target,
        "dest": .target, "destination": .target, "tgt": .target, "trg": .target,
    ]
    /// These do not fix the direction by themselves: `id,parent` leads from each node to its parent.
    private static let likelyEnds: [String: End] = [
        "origin": .source, "start": .source, "follower": .source, "parent": .source, "end": .target,
        "followee": .target, "child": .target, "sink": .target,
    ]
    private static let details: Set = [
        "since", "until", "date", "datetime", "timestamp", "ts", "year", "created", "updated", "at", "type",
        "kind", "label", "relation",
    ]
    private static let amounts: Set = [
        "time", "count", "value", "score", "cost", "amount", "distance", "length", "duration",
    ]

    let text: String
    /// `FromNodeId` has the one word "from", and `weight:float` the one word "weight".
    let words: [String]

    init(_ text: String) {
        self.text = text
        let untyped = text.prefix(1) + text.dropFirst().prefix { $0 != ":" }
        var spaced = ""
        for letter in untyped {
            if letter.isUppercase, spaced.last?.isLowercase == true { spaced.append(" ") }
            spaced.append(letter.isLetter ? letter : " ")
        }
        words = spaced.lowercased().split(separator: " ").map(Self.withoutAffixes).filter { !$0.isEmpty }
    }

    private static func withoutAffixes(_ word: Substring) -> String {
        for affix in ["node", "vertex", "id"] {
            if word.hasPrefix(affix) { return withoutAffixes(word.dropFirst(affix.count)) }
            if word.hasSuffix(affix) { return withoutAffixes(word.dropLast(affix.count)) }
        }
        return String(word)
    }

    var certainEnd: End? { words.first.flatMap { Self.certainEnds[$0] } }

    var end: End? {
        [words.first, words.last].compactMap { word in
            word.flatMap { Self.certainEnds[$0] ?? Self.likelyEnds[$0] }
        }.first
    }

    var isWeight: Bool { words == ["weight"] || words == ["weights"] }

    /// Whether the column describes the edges, and so holds no nodes.
    var isAttribute: Bool { isDetail || (certainEnd == nil && Self.amounts.contains(words.last ?? "")) }

    /// Whether the column is an attribute that is no amount, and so holds no weights either.
    var isDetail: Bool { certainEnd == nil && Self.details.contains(words.last ?? "") }
}
