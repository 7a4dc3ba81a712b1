// The verbs that count jobs: all of them from the accounts, and those that pass a filter by a scan.

import Services
import TaskModel
import Wire

extension Limits {
    /// The functions, and the groups of errors, that one reply has. A job may have a name of its own, so
    /// there can be as many of them as jobs.
    static let listedJobGroupsMax = 1_000
    /// Those with the most failures are chosen among so many, which takes about a millisecond.
    static let comparedJobGroupsMax = 5_000
}

extension Jobs {
    /// A row for each function that has jobs, and for each paused name that has none. Of too many functions,
    /// those with failed jobs are preferred.
    func listFunctions(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let tallies = state.accounts.tallies
        let compared = tallies.prefix(Limits.comparedJobGroupsMax)
        let failing = compared.filter { $0.value.counts[.failed] ?? 0 > 0 }
        let others = compared.filter { $0.value.counts[.failed] ?? 0 == 0 }
        let listed = (failing + others).prefix(Limits.listedJobGroupsMax)
        let known = Set(
            state.paused.isEmpty
                ? [] : listed.flatMap { JobFilter.names(of: $0.value.function, at: $0.key.text) })
        let paths = listed.map(\.key) + state.paused.subtracting(known)
        try host.list(call, names: paths.map(\.text)) { path in
            let tally = tallies[path]
            return describe(function: tally?.function ?? path, at: path, tally?.counts ?? [:])
        }
    }

    func listTotals(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        _ = try call.arguments()
        let functions = NeutralPair(.string("functions"), NeutralValue(state.accounts.tallies.count))
        host.answer(call, .array([.map(state.accounts.totals.pairs + [functions])]))
    }

    /// Counts the jobs that pass the filter. An action with the `until` and `as_of` of the answer takes no
    /// job that was enqueued, has failed or has ended since the count.
    func listCounts(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let arguments = try call.arguments(among: JobFilter.argumentNames + ["limit"])
        let filter = try JobFilter(arguments, now: host.now)
        let limit = Int(try arguments.number("limit", in: 0...Int64(Limits.listedJobGroupsMax)) ?? 0)
        let count = JobCount(at: host.now, hasGroups: limit > 0)
        let until = state.lastNumber
        let scan = JobScans.Scan(call: call, filter: filter, before: until + 1) { job, budget in
            count.add(job, &budget)
            return true
        } finish: { [unowned self, unowned host] _ in
            let functions = count.functions.sorted { ($1.value.failed, $0.key) < ($0.value.failed, $1.key) }
            let errors = count.errors.sorted {
                ($0.value.count, $0.value.example.number) > ($1.value.count, $1.value.example.number)
            }
            let functionRows = functions.prefix(limit).map {
                describe(function: $0.value.name, at: $0.key.text, $0.value.counts)
            }
            let errorRows = errors.prefix(limit).map {
                NeutralValue(pairs: [
                    "count": NeutralValue($0.value.count), "group": .string($0.key.group.name),
                    "example": $0.value.example.describe(at: host.now, isPaused: false),
                ])
            }
            let answer = NeutralValue(pairs: [
                "states": .map(count.states.pairs), "not_due": NeutralValue(count.notDue),
                "not_idempotent": NeutralValue(count.notIdempotent), "functions": .array(functionRows),
                "errors": .array(errorRows), "until": .int(until), "as_of": .int(filter.now),
            ])
            host.answer(call, answer)
        }
        scans.begin(scan, in: state, host)
    }

    private func describe(function: String, at path: String, _ counts: [EnqueuedJob.State: Int])
        -> NeutralValue
    {
        let paused = NeutralPair(.string("paused"), .bool(state.isPaused(function, at: path)))
        return .map([NeutralPair(.string("name"), .string(path)), paused] + counts.pairs)
    }
}

/// What a scan has found so far.
private final class JobCount {
    struct Function {
        let name: String
        var counts: [EnqueuedJob.State: Int] = [:]
        /// It is also among `counts`, but sorting should not have to look it up.
        var failed = 0
    }

    struct ErrorKey: Hashable {
        let path: ExactName
        let group: ErrorGroup
    }

    private(set) var states: [EnqueuedJob.State: Int] = [:]
    /// The jobs that `run_now` would change, and those that `retry` would skip unless it is forced.
    private(set) var notDue = 0
    private(set) var notIdempotent = 0
    private(set) var functions: [ExactName: Function] = [:]
    /// Of the failed jobs. The example is the latest of them.
    private(set) var errors: [ErrorKey: (count: Int, example: EnqueuedJob)] = [:]

    private let now: Microseconds
    private let hasGroups: Bool

    init(at now: Microseconds, hasGroups: Bool) {
        self.now = now
        self.hasGroups = hasGroups
    }

    func add(_ job: EnqueuedJob, _ budget: inout ScanBudget) {
        budget.spend(ScanBudget.look)
        let state = job.state(at: now)
        states[state, default: 0] += 1
        if job.end == nil, job.run == nil, now < job.notBefore { notDue += 1 }
        if job.end != nil, job.hasBegun, job.definition?.isIdempotent == false { notIdempotent += 1 }
        guard hasGroups else { return }
        budget.spend(ScanBudget.look + job.path.utf8.count)
        if functions.count < Limits.comparedJobGroupsMax || functions[job.path] != nil {
            functions[job.path, default: Function(name: job.function)].counts[state, default: 0] += 1
            if state == .failed { functions[job.path]?.failed += 1 }
        }
        guard state == .failed else { return }
        let key = ErrorKey(path: job.path.exact, group: ErrorGroup(of: job.error, &budget))
        if errors.count < Limits.comparedJobGroupsMax || errors[key] != nil {
            errors[key, default: (0, job)].count += 1
        }
    }
}

extension [EnqueuedJob.State: Int] {
    fileprivate var pairs: [NeutralPair] {
        EnqueuedJob.State.allCases.map { NeutralPair(.string($0.rawValue), NeutralValue(self[$0] ?? 0)) }
    }
}
