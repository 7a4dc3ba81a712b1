// A batch is an ordinary call whose arguments are lists. The client joins them and splits the result, so
// executors of both languages know nothing of batches.

import TaskModel
import Wire

/// What one call adds to a batch: a list for each parameter.
struct BatchRows: Sendable {
    private var columns: [[NeutralValue]]
    /// By their places, the arguments that are no columns. Calls share a batch if these are equal.
    private var settings: [Int: NeutralValue] = [:]
    /// The names of the last columns.
    private let keywords: [NeutralValue]
    /// Whether the caller has passed lists, and so gets one.
    var areLists: Bool
    private(set) var count = 1

    /// - Parameter listSettings: the keywords or positions of the lists that are no columns.
    init(
        _ positional: [NeutralValue], _ named: [NeutralPair], for kind: CallKind, areLists: Bool,
        listSettings: [String] = []
    ) throws(IsthmusError) {
        func isSetting(_ place: Int) -> Bool {
            let label = place < positional.count ? "\(place)" : named[place - positional.count].key.string
            return listSettings.contains(label ?? "")
        }
        (keywords, self.areLists, columns) = (named.map(\.key), areLists, [])
        var lengths: [Int] = []
        for value in positional + named.map(\.value) {
            if !areLists {
                columns.append([value])
            } else if case .array(let list) = value, listSettings.isEmpty || !isSetting(columns.count) {
                columns.append(list)
            } else {
                settings[columns.count] = value
                columns.append([])
                continue
            }
            lengths.append(columns[columns.count - 1].count)
        }
        guard let length = lengths.first, lengths.allSatisfy({ $0 == length }) else {
            let lack = areLists ? "a list" : "an argument"
            throw .argumentNotEncodable(
                path: "",
                problem: "\(kind.method) takes batches, so "
                    + (lengths.isEmpty ? "it needs \(lack)" : "its lists need one length, not \(lengths)"))
        }
        count = length
    }

    func fits(_ other: BatchRows) -> Bool {
        columns.count == other.columns.count && keywords == other.keywords && settings == other.settings
    }

    /// It fits the same calls, and keeps none of the inputs.
    var shape: BatchRows {
        var shape = self
        shape.columns = columns.map { _ in [] }
        return shape
    }

    /// Puts values in the places of the tasks among the arguments.
    fileprivate mutating func insert(_ values: [NeutralValue]) {
        columns = columns.map { $0.map { $0.filled(with: values) } }
        settings = settings.mapValues { $0.filled(with: values) }
    }

    mutating func append(_ other: BatchRows) {
        for place in columns.indices { columns[place] += other.columns[place] }
        count += other.count
    }

    func arguments(of method: String) -> NeutralValue {
        let lists = columns.indices.map { settings[$0] ?? NeutralValue.array(columns[$0]) }
        let named = zip(keywords, lists.suffix(keywords.count)).map { NeutralPair($0, $1) }
        return .call([.string(method)] + lists.dropLast(keywords.count), named)
    }
}

/// The arguments of a pool's call.
struct PoolArguments: Sendable {
    /// For a task that has only this call.
    private(set) var call: EncodedCall
    /// Nil if the method takes no batches.
    var rows: BatchRows?

    init(_ call: EncodedCall) { (self.call, rows) = (call, nil) }

    /// - Parameter positional: the name of the method, then its arguments.
    init(
        _ positional: [NeutralValue], _ named: [NeutralPair], _ dependencies: NeutralDependencies,
        for kind: CallKind, areLists: Bool, listSettings: [String] = []
    ) throws(IsthmusError) {
        rows =
            kind.batchSize == nil
            ? nil
            : try BatchRows(
                Array(positional.dropFirst()), named, for: kind, areLists: areLists,
                listSettings: listSettings)
        let arguments = rows?.arguments(of: kind.method) ?? .call(positional, named)
        call = try EncodedCall(arguments, dependencies, for: kind.call.function.kind)
    }

    /// A caller's part of another batch is in this process. As a value it can join a batch; a task cannot.
    nonisolated(nonsending) func withSharesInserted(for kind: CallKind) async throws -> PoolArguments {
        guard var rows, !call.dependencies.isEmpty else { return self }
        var values: [NeutralValue] = []
        for dependency in call.dependencies {
            guard case .task(let handle) = dependency, handle.ticket?.call.kind.batchSize != nil else {
                return self
            }
            await handle.session.lendingSlot { await handle.entry.ended() }
            try Task.checkCancellation()
            guard let share = handle.entry.end?.outcome?.share else { return self }
            values.append(share.value)
        }
        rows.insert(values)
        var filled = self
        filled.rows = rows
        filled.call = try EncodedCall(
            rows.arguments(of: kind.method), NeutralDependencies(), for: kind.call.function.kind)
        return filled
    }
}

/// One caller's part of the value of a batch. It is a class, so that it adds little to other outcomes.
final class BatchShare: Sendable {
    let value: NeutralValue

    init(_ value: NeutralValue) { self.value = value }
}

extension ReceivedOutcome {
    /// The same outcome with a part of its value for each caller of a batch.
    func shares(
        of entry: TaskEntry, _ method: String, among callers: [(rows: Int, areLists: Bool)]
    ) throws(IsthmusError) -> [ReceivedOutcome] {
        let (value, total) = (try neutralValue(of: entry), callers.reduce(0) { $0 + $1.rows })
        guard value.rowCount == total else {
            let returned = value.rowCount.map { "\($0) results" } ?? value.kind
            throw unreadable(
                "\(method) has returned \(returned) for a batch of \(total): return a list or an array with "
                    + "one result for each element", nil, entry)
        }
        var (shares, start) = ([ReceivedOutcome](), 0)
        let output = parts.filter { $0.kind != .value }
        for (rows, areLists) in callers {
            var own = ReceivedOutcome(
                head: head, backend: backend, detail: detail, parts: output, isLeft: false)
            do {
                own.share = BatchShare(try value.rows(start..<(start + rows), asList: areLists))
            } catch {
                throw unreadable("The value cannot be split: \(error)", nil, entry)
            }
            shares.append(own)
            start += rows
        }
        return shares
    }
}

extension NeutralValue {
    /// The length of a list, or of the first axis of an array.
    fileprivate var rowCount: Int? {
        if case .array(let list) = self { return list.count }
        if case .ndArray(let array) = self { return array.shape.first }
        return nil
    }

    /// Rows of an array are copied, so that a caller's value does not keep those of the others.
    fileprivate func rows(_ range: Range<Int>, asList: Bool) throws(NeutralError) -> NeutralValue {
        if case .array(let list) = self {
            return asList ? .array(Array(list[range])) : list[range.lowerBound]
        }
        guard case .ndArray(let array) = self else { throw NeutralError("\(kind) has no rows") }
        let rowBytes = array.buffer.count / max(array.shape[0], 1)
        let bytes = array.buffer.withBytes {
            $0.copied((range.lowerBound * rowBytes)..<(range.upperBound * rowBytes))
        }
        let shape = (asList ? [range.count] : []) + array.shape.dropFirst()
        return .ndArray(try NeutralArray(dtype: array.dtype, shape: shape, bytes: bytes))
    }
}
