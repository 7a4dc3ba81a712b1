import Logging

/// A record of Python's `logging`, read from the log of a task. `isthmus_bridge.runtime.log_records` writes
/// them so that only the first line of a record begins with a time.
struct PythonLogRecord {
    /// What is left of a record whose beginning was cut off has no level, and should still be seen.
    private var level = Logger.Level.warning
    private var metadata: Logger.Metadata = ["python.truncated": "true"]
    private var message: String

    private static let timeForm = Array("0000-00-00 00:00:00,000 ".utf8)
    private static let numbers = ["DEBUG": 10, "INFO": 20, "WARNING": 30, "ERROR": 40, "CRITICAL": 50]
    private static let levels: [(least: Int, level: Logger.Level)] = [
        (50, .critical), (40, .error), (30, .warning), (21, .notice), (20, .info), (10, .debug), (1, .trace),
    ]

    /// Adds the variable that lets tasks make the records which this logger takes.
    static func environment(_ given: [String: String], for logger: Logger?) -> [String: String] {
        guard let wanted = logger?.logLevel, wanted < .warning,
            let least = levels.first(where: { $0.level == wanted })?.least
        else { return given }
        return given.merging(["ISTHMUS_TASK_LOG_LEVEL": "\(least)"]) { own, _ in own }
    }

    static func all(in log: [UInt8]) -> [PythonLogRecord] {
        var records: [PythonLogRecord] = []
        var lines = log.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        if lines.last?.isEmpty == true { lines.removeLast() }
        for line in lines {
            if let record = PythonLogRecord(beginningWith: line) {
                records.append(record)
            } else if records.isEmpty {
                records.append(PythonLogRecord(rest: text(line)))
            } else {
                records[records.count - 1].message += "\n" + text(line)
            }
        }
        return records
    }

    func write(to logger: Logger, about task: Logger.Metadata) {
        logger.log(
            level: level, "\(message)", metadata: metadata.merging(task) { own, _ in own }, source: "python")
    }

    private init(rest: String) { message = rest }

    /// Reads `TIME LEVEL NAME: MESSAGE`. A level that is not one of Python's five ends in `(NUMBER)`.
    private init?(beginningWith line: ArraySlice<UInt8>) {
        let (zero, space) = (UInt8(ascii: "0"), UInt8(ascii: " "))
        let hasTime = line.starts(with: Self.timeForm) { byte, form in
            form == zero ? (zero...zero + 9).contains(byte) : byte == form
        }
        let rest = line.dropFirst(Self.timeForm.count)
        let word = rest.prefix { $0 != space }
        let named = rest.dropFirst(word.count + 1)
        guard hasTime, let colon = named.indices.first(where: { named[$0...].starts(with: ": ".utf8) }) else {
            return nil
        }
        let name = Self.text(word)
        if let number = Self.numbers[name] ?? name.split(separator: "(").last.flatMap({ Int($0.dropLast()) })
        {
            level = Self.levels.first { $0.least <= number }?.level ?? .trace
        }
        message = Self.text(named[(colon + 2)...])
        metadata = [
            "python.logger": .string(Self.text(named[..<colon])),
            "python.time": .string(Self.text(line.prefix(Self.timeForm.count - 1))),
        ]
    }

    private static func text(_ bytes: ArraySlice<UInt8>) -> String { String(decoding: bytes, as: UTF8.self) }
}
