import FoundationEssentials
import VirtualCloud

struct BadInput: Error, CustomStringConvertible {
    let description: String
}

/// A CSV file whose first column is a time: a date with a time of day, or seconds. With two columns, or
/// with the title `value`, the second is the demand until the next row. Otherwise each row is one request.
struct Trace {
    private var rows: [(time: Double, amount: Double)] = []
    private var isSeries = false

    init(path: String) throws {
        guard let data = FileManager.default.contents(atPath: path) else {
            throw BadInput(description: "\(path) cannot be read")
        }
        let lines = String(decoding: data, as: UTF8.self).trimmingPrefix("\u{FEFF}")
            .split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        let filled = lines.enumerated().filter { !$1.allSatisfy { $0.isWhitespace || ",;".contains($0) } }
        let separator = filled.first?.element.first { ",;\t".contains($0) } ?? ","
        for (number, line) in filled {
            let fields = line.filter { $0 != "\"" }.split(separator: separator)
            let second = fields.dropFirst().first?.filter { !$0.isWhitespace }
            if number == filled[0].offset { isSeries = fields.count == 2 || second?.lowercased() == "value" }
            let amount = isSeries ? second.flatMap { Double($0) } : 1
            if let time = fields.first.flatMap(Self.seconds), time.isFinite, let amount, amount.isFinite,
                amount >= 0
            {
                rows.append((time, amount))
            } else if number != filled[0].offset {
                throw BadInput(description: "\(path):\(number + 1): write a row like 2024-05-01 12:00:00,17")
            }
        }
        rows.sort { $0.time < $1.time }
        guard let first = rows.first, rows[rows.count - 1].time - first.time >= 4 * Replay.step else {
            throw BadInput(description: "\(path) needs rows that span at least a minute")
        }
    }

    private static func seconds(_ text: Substring) -> Double? {
        if let number = Double(text) { return number }
        let parts = text.split { "-/:TZ+ ".contains($0) }.map { Double($0) ?? .nan }
        guard parts.count >= 3, parts[0] >= 1_000, parts.allSatisfy({ $0 < 10_000 }) else { return nil }
        let day = DateComponents(
            timeZone: .gmt, year: Int(parts[0]), month: Int(parts[1]), day: Int(parts[2]))
        let time = zip(parts.dropFirst(3), [3_600.0, 60, 1]).map(*).reduce(0, +)
        return Calendar(identifier: .gregorian).date(from: day).map { $0.timeIntervalSince1970 + time }
    }

    /// Tasks for each step, scaled so that they keep so many nodes busy on average.
    /// - Parameter isSmooth: whether a series moves evenly from row to row, instead of jumping.
    func arrivals(days: Double, nodes: Double, isSmooth: Bool) throws -> [Double] {
        let first = rows[0].time
        let span = min(rows[rows.count - 1].time - first, days * 86_400)
        var amounts = [Double](repeating: 0, count: Int(span / Replay.step) + 1)
        var counts = amounts
        for row in rows where row.time - first <= span {
            amounts[Int((row.time - first) / Replay.step)] += row.amount
            counts[Int((row.time - first) / Replay.step)] += 1
        }
        if isSeries {
            let known = amounts.indices.filter { counts[$0] > 0 }.map { ($0, amounts[$0] / counts[$0]) }
            let last = (amounts.count, known[known.count - 1].1)
            for ((start, from), (end, to)) in zip(known, known.dropFirst() + [last]) {
                let slope = isSmooth ? (to - from) / Double(end - start) : 0
                for step in start..<end { amounts[step] = from + slope * Double(step - start) }
            }
        }
        let mean = amounts.reduce(0, +) / Double(amounts.count)
        guard mean > 0 else { throw BadInput(description: "the trace has no demand") }
        return amounts.map { $0 / mean * nodes * Double(Replay.slots) * Replay.step / Replay.runTime }
    }
}
