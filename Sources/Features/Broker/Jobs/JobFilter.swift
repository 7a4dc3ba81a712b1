// Which jobs a call means, and how much work one turn of the scheduler's loop may spend on finding them.

import Services
import TaskModel
import Wire

/// The work that is left for one step through the jobs. Its unit is the search of one byte.
struct ScanBudget {
    /// What it costs to look at a job, and to describe or change one.
    static let look = 64
    static let row = 1_024

    /// About half a millisecond, which is a few round trips of a task.
    private var left = 256 << 10

    var isSpent: Bool { left <= 0 }

    mutating func spend(_ work: Int) { left -= work }
}

/// Finds a text in a time that is linear in the searched bytes, whatever the text is (Knuth-Morris-Pratt).
struct TextSearch {
    private let wanted: [UInt8]
    /// For each beginning of the text, the length of its longest end that is also a shorter beginning.
    private var borders: [Int]

    init(_ text: String) {
        wanted = Array(text.utf8)
        borders = [Int](repeating: 0, count: wanted.count)
        var matched = 0
        for place in wanted.indices.dropFirst() {
            while matched > 0, wanted[place] != wanted[matched] { matched = borders[matched - 1] }
            if wanted[place] == wanted[matched] { matched += 1 }
            borders[place] = matched
        }
    }

    func occurs(in text: String) -> Bool {
        let bytes = text.utf8
        return occurs(in: bytes.span)
    }

    func occurs(in bytes: Span<UInt8>) -> Bool {
        guard !wanted.isEmpty else { return true }
        guard bytes.count >= wanted.count else { return false }
        var matched = 0
        for place in bytes.indices {
            let byte = bytes[place]
            while matched > 0, byte != wanted[matched] { matched = borders[matched - 1] }
            if byte == wanted[matched] { matched += 1 }
            if matched == wanted.count { return true }
        }
        return false
    }
}

/// The jobs that a call means.
struct JobFilter {
    static let textNames = ["function", "error", "key", "search", "error_group"]
    static let argumentNames = textNames + ["state", "since", "within_us", "as_of"]

    let state: EnqueuedJob.State?
    let function: ExactName?
    private let key: ExactName?
    private let error: TextSearch?
    /// A whole id, a whole key, or a part of the error.
    private let search: (whole: ExactName, part: TextSearch)?
    private let errorGroup: ErrorGroup?
    private let since: Microseconds
    /// Jobs that have changed later are left out, so that an action takes those that were counted for it.
    private let asOf: Microseconds
    let now: Microseconds

    init(_ arguments: Arguments, now: Microseconds) throws(ServiceFailure) {
        state = try arguments.choice("state", of: EnqueuedJob.State.self)
        function = try arguments.text("function")?.exact
        key = try arguments.text("key")?.exact
        error = try arguments.text("error").map(Self.searchInErrors)
        search = try arguments.text("search").map { ($0.exact, Self.searchInErrors(for: $0)) }
        let group = try arguments.text("error_group")
        errorGroup = group.flatMap { ErrorGroup(named: $0) }
        if group != nil, errorGroup == nil {
            throw ServiceFailure(
                .invalid, "a group of errors has 16 hexadecimal digits; `isthmus jobs --by-error` lists them")
        }
        let within = try arguments.number("within_us", in: 0...Limits.messageDelayMax)
        since = max(try arguments.number("since") ?? .min, within.map { now - $0 } ?? .min)
        asOf = try arguments.number("as_of") ?? .max
        self.now = now
    }

    /// The beginning of a text that is longer than any error is as absent as all of it, and cheap to prepare.
    private static func searchInErrors(for text: String) -> TextSearch {
        TextSearch(
            String(String.UnicodeScalarView(text.unicodeScalars.prefix(Limits.reasonCharactersMax + 1))))
    }

    /// A function has the name that its client has given it, and that name with and without its module.
    static func names(of function: String, at path: String) -> [ExactName] {
        let bare = path.lastIndex(of: ":").map { [String(path[$0...].dropFirst()).exact] } ?? []
        return [path.exact, function.exact] + bare
    }

    /// When it has ended, or else when an attempt has failed or its delay or backoff was over.
    private func lastChange(of job: EnqueuedJob) -> Microseconds {
        if let end = job.end { return end.time }
        return max(job.errors.last?.time ?? .min, job.wait != .notAtAll && job.due <= now ? job.due : .min)
    }

    func matches(_ job: EnqueuedJob, _ budget: inout ScanBudget) -> Bool {
        budget.spend(ScanBudget.look)
        guard state == nil || job.state(at: now) == state,
            job.end?.time ?? job.enqueued >= since, asOf == .max || lastChange(of: job) <= asOf,
            key == nil || key == job.key.exact
        else { return false }
        if let function, function != job.path.exact {
            budget.spend(ScanBudget.look * 4 + job.path.utf8.count)
            guard Self.names(of: job.function, at: job.path).contains(function) else { return false }
        }
        if error == nil, search == nil, errorGroup == nil { return true }
        let text = job.error
        if let error {
            budget.spend(text.utf8.count)
            guard error.occurs(in: text) else { return false }
        }
        if let search, search.whole != job.id.exact, search.whole != job.key.exact {
            budget.spend(text.utf8.count)
            guard search.part.occurs(in: text) else { return false }
        }
        return errorGroup == nil || errorGroup == ErrorGroup(of: text, &budget)
    }
}

/// What errors have in common that differ only in words with digits, such as ids, times and addresses. An
/// HTTP status does make a difference, because it decides whether a retry can help.
struct ErrorGroup: Hashable {
    /// The ends of the words after which a number from 400 to 599 is a status.
    private static let statusNames = ["http", "status", "code", "error", "exception"]

    /// The FNV-1a hash of the words that count.
    private var digest: UInt64 = 0xcbf2_9ce4_8422_2325

    var name: String { SessionID(digest).description }

    init?(named name: String) {
        guard name.utf8.count == 16, let number = UInt64(name, radix: 16) else { return nil }
        digest = number
    }

    init(of error: String, _ budget: inout ScanBudget) {
        let utf8 = error.utf8
        let bytes = utf8.span
        budget.spend(2 * bytes.count)
        var previous = 0..<0
        var start = 0
        var hasDigit = false
        for place in 0...bytes.count {
            let byte = place < bytes.count ? bytes[place] : 0
            if Self.isDigit(byte) { hasDigit = true }
            guard byte <= UInt8(ascii: " ") || byte == UInt8(ascii: "=") else { continue }
            let word = start..<place
            start = place + 1
            if word.isEmpty { continue }
            if !hasDigit || Self.word(word, of: bytes, endsWith: "error")
                || Self.isStatus(word, after: previous, in: bytes)
            {
                for place in word { add(bytes[place]) }
            }
            add(0)
            previous = word
            hasDigit = false
        }
    }

    private mutating func add(_ byte: UInt8) { digest = (digest ^ UInt64(byte)) &* 0x100_0000_01b3 }

    private static func isDigit(_ byte: UInt8) -> Bool { byte &- UInt8(ascii: "0") < 10 }

    private static func isStatus(_ word: Range<Int>, after previous: Range<Int>, in bytes: Span<UInt8>)
        -> Bool
    {
        let first = word.lowerBound
        guard word.count == 3 || word.count == 4 && !isDigit(bytes[first + 3]),
            bytes[first] == UInt8(ascii: "4") || bytes[first] == UInt8(ascii: "5"),
            isDigit(bytes[first + 1]), isDigit(bytes[first + 2])
        else { return false }
        for name in statusNames where Self.word(previous, of: bytes, endsWith: name) { return true }
        return false
    }

    /// The case of letters and a final colon make no difference.
    private static func word(_ word: Range<Int>, of bytes: Span<UInt8>, endsWith ending: String) -> Bool {
        guard let last = word.last else { return false }
        var place = (bytes[last] == UInt8(ascii: ":") ? last : last + 1) - ending.utf8.count
        guard place >= word.lowerBound else { return false }
        for letter in ending.utf8 {
            guard bytes[place] | 0x20 == letter else { return false }
            place += 1
        }
        return true
    }
}
