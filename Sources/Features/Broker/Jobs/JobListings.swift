// The verbs that show jobs.

import Services
import TaskModel
import Wire

/// The jobs that a call means.
struct JobFilter {
    static let argumentNames = ["state", "function", "since", "within_us", "error"]

    let state: EnqueuedJob.State?
    let function: String?
    private let since: Microseconds
    private let error: [UInt8]
    private let now: Microseconds

    init(_ arguments: Arguments, now: Microseconds) throws(ServiceFailure) {
        state = try arguments.choice("state", of: EnqueuedJob.State.self)
        function = try arguments.text("function")
        let within = try arguments.number("within_us", in: 0...Limits.messageDelayMax)
        since = max(try arguments.number("since") ?? .min, within.map { now - $0 } ?? .min)
        (error, self.now) = (Array((try arguments.text("error") ?? "").utf8), now)
    }

    /// A function has the name that its client has given it, and that name with and without its module.
    static func names(of function: String, at path: String) -> [String] {
        [path, function] + (path.lastIndex(of: ":").map { [String(path[$0...].dropFirst())] } ?? [])
    }

    func matches(_ job: EnqueuedJob) -> Bool {
        guard !job.isGone, state == nil || job.state(at: now) == state, job.end?.time ?? job.enqueued >= since
        else { return false }
        if let function, function != job.path,
            !Self.names(of: job.function, at: job.path).contains(function)
        {
            return false
        }
        return error.isEmpty || Array(job.error.utf8).firstRange(of: error) != nil
    }
}

extension Jobs {
    func describe(_ job: EnqueuedJob, _ host: ServiceHost, adding more: [NeutralPair] = []) -> NeutralValue {
        job.describe(at: host.now, isPaused: state.isPaused(job.function, at: job.path), adding: more)
    }

    /// The latest first. A page looks at a bounded number of jobs, so it may be short without being the last.
    func list(_ call: Call, isPage: Bool, _ host: ServiceHost) throws(ServiceFailure) {
        let arguments = try call.arguments(among: JobFilter.argumentNames + ["limit", "before"])
        let filter = try JobFilter(arguments, now: host.now)
        let limit = Int(try arguments.number("limit", in: 1...Limits.listedJobsMax) ?? Limits.listedJobsMax)
        let all = state.index.jobs(before: try arguments.number("before") ?? .max)
        var (rows, seen) = ([NeutralValue](), 0)
        for job in all.suffix(isPage ? Limits.scannedJobsMax : .max).reversed() {
            if rows.count == limit { break }
            seen += 1
            if filter.matches(job) { rows.append(describe(job, host)) }
        }
        let next: NeutralValue = seen < all.count ? .int(all[all.endIndex - seen].number) : .null
        host.answer(call, isPage ? NeutralValue(pairs: ["jobs": .array(rows), "next": next]) : .array(rows))
    }

    /// A row for each function that has jobs, and for each paused name that has none.
    func listFunctions(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let tallies = state.accounts.tallies
        let known = Set(
            state.paused.isEmpty ? [] : tallies.flatMap { JobFilter.names(of: $1.function, at: $0) })
        try host.list(call, names: Array(tallies.keys) + state.paused.subtracting(known)) { path in
            let tally = tallies[path] ?? JobAccounts.Tally(path)
            let counts = EnqueuedJob.State.allCases.map {
                NeutralPair(.string($0.rawValue), NeutralValue(tally.counts[$0] ?? 0))
            }
            let paused = NeutralPair(.string("paused"), .bool(state.isPaused(tally.function, at: path)))
            return .map([NeutralPair(.string("name"), .string(path)), paused] + counts)
        }
    }

    func listMemory(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        _ = try call.arguments()
        let failed = room.dropped[.failed] ?? 0
        let row = NeutralValue(pairs: [
            "bytes": NeutralValue(host.bytes), "max_bytes": NeutralValue(host.bytesMax),
            "finished_bytes": NeutralValue(state.accounts.finishedBytes),
            "dropped_failed": NeutralValue(failed),
            "dropped_other": NeutralValue(room.dropped.values.reduce(-failed, +)),
        ])
        host.answer(call, .array([row]))
    }

    /// The status, the errors of its attempts and its output, but neither its arguments nor its value.
    func show(_ job: EnqueuedJob, _ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let tail = Int(try call.arguments("tail").number("tail", in: 0...Int64.max) ?? .max)
        let errors = job.errors.map {
            NeutralValue(pairs: [
                "attempt": .int($0.attempt), "time": .int($0.time), "error": .string($0.text),
            ])
        }
        var more = [
            NeutralPair(.string("errors"), .array(errors)),
            NeutralPair(.string("has_arguments"), .bool(job.arguments != nil)),
            NeutralPair(.string("expires"), job.end == nil ? .null : .int(job.expiry)),
        ]
        for (place, stream) in ["stdout", "stderr", "log", "traceback"].enumerated() {
            let bytes = job.output.dropFirst(place).first?.bytes ?? []
            let kept = OutputPiece.note(missing: bytes.count - tail) + bytes.suffix(tail)
            more.append(NeutralPair(.string(stream), .string(String(decoding: kept, as: UTF8.self))))
        }
        host.answer(call, describe(job, host, adding: more))
    }

    /// Answers `result`. An outcome that does not fit into a reply is only described, and then `read`.
    func answer(_ call: Call, with outcome: [EncodedValue], of job: EnqueuedJob, _ host: ServiceHost) {
        guard outcome.byteCount > Limits.serviceValueBytesMax else {
            return host.answer(call, describe(job, host), values: outcome)
        }
        let sizes = NeutralPair(.string("sizes"), .array(job.outcome.map { NeutralValue($0.bytes.count) }))
        host.answer(call, describe(job, host, adding: [sizes]))
    }

    func read(_ job: EnqueuedJob, _ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let arguments = try call.arguments("part", "offset")
        let part = Int(try arguments.number("part", in: 0...Int64.max) ?? 0)
        let offset = Int(try arguments.number("offset", in: 0...Int64.max) ?? 0)
        guard let bytes = job.outcome.dropFirst(part).first?.bytes, offset < bytes.count else {
            throw ServiceFailure(.invalid, "the outcome of the job \(job.id) has no such part")
        }
        let piece = Array(bytes[offset...].prefix(Limits.serviceValueBytesMax / 2))
        host.answer(call, .bool(true), values: [EncodedValue(.raw, piece)])
    }
}
