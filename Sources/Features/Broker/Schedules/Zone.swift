/// A time zone: the changes of its clocks that are listed, and a rule for the time after them.
package struct Zone: Sendable {
    static let day: Int64 = 86_400
    static let utc = Zone(ZoneRule(offset: 0))

    private var changes: [Int64] = []
    /// The offset before each change.
    private var offsets: [Int64] = []
    private let rule: ZoneRule

    init(_ rule: ZoneRule) { self.rule = rule }

    /// Reads the format TZif of tzfile(5). Nil also if it counts leap seconds, which our clock does not.
    package init?(file bytes: [UInt8]) {
        guard var block = Block(bytes, at: 0, timeBytes: 4) else { return nil }
        var footer: ArraySlice<UInt8> = []
        if bytes[4] != 0 {
            // From version 2 on, the same follows with longer times, and then a line with the rule.
            guard let second = Block(bytes, at: block.end, timeBytes: 8) else { return nil }
            let lines = bytes[second.end...].split(separator: 10, omittingEmptySubsequences: false)
            guard lines.count >= 3 else { return nil }
            (block, footer) = (second, lines[1])
        }
        let last = block.offsets.removeLast()
        guard let rule = footer.isEmpty ? ZoneRule(offset: last) : ZoneRule(footer) else { return nil }
        (self.rule, changes, offsets) = (rule, block.changes, block.offsets)
    }

    /// How many seconds the clocks are ahead of UTC.
    package func offset(at time: Int64) -> Int64 {
        var (low, high) = (0, changes.count)
        while low < high {
            let middle = (low + high) / 2
            if changes[middle] <= time { low = middle + 1 } else { high = middle }
        }
        return low < changes.count ? offsets[low] : rule.offset(at: time)
    }

    /// The first second with another offset. No zone changes twice in a day.
    func firstChange(after start: Int64, upTo end: Int64) -> Int64? {
        if rule.isFixed, start >= changes.last ?? .min { return nil }
        let first = offset(at: start)
        for var before in stride(from: start, to: end, by: Int(Self.day)) {
            var after = min(before + Self.day, end)
            if offset(at: after) == first { continue }
            while after - before > 1 {
                let middle = before + (after - before) / 2
                if offset(at: middle) == first { before = middle } else { after = middle }
            }
            return after
        }
        return nil
    }
}

/// A header of a TZif file with its data.
private struct Block {
    let changes: [Int64]
    /// The offset at first, and after each change.
    var offsets: [Int64]
    let end: Int

    init?(_ bytes: [UInt8], at start: Int, timeBytes: Int) {
        func number(at place: Int, size: Int = 4) -> Int64 {
            let first = Int64(Int8(bitPattern: bytes[place]))
            return bytes[place + 1..<place + size].reduce(first) { $0 << 8 | Int64($1) }
        }
        let times = start + 44
        guard times <= bytes.count, bytes[start...].starts(with: "TZif".utf8) else { return nil }
        let counts = stride(from: start + 20, to: times, by: 4).map { Int(number(at: $0)) }
        let (flags, leapSeconds, letters) = (counts[0] + counts[1], counts[2], counts[5])
        let (changeCount, typeCount) = (counts[3], counts[4])
        let indices = times + changeCount * timeBytes
        let types = indices + changeCount
        end = types + 6 * typeCount + letters + flags
        guard counts.allSatisfy({ $0 >= 0 }), leapSeconds == 0, end <= bytes.count else { return nil }
        let used = [0] + bytes[indices..<types].map { Int($0) }
        guard used.allSatisfy({ $0 < typeCount }) else { return nil }
        changes = stride(from: times, to: indices, by: timeBytes).map { number(at: $0, size: timeBytes) }
        offsets = used.map { number(at: types + 6 * $0) }
        guard changes == changes.sorted(), offsets.allSatisfy({ abs($0) < Zone.day }) else { return nil }
    }
}
