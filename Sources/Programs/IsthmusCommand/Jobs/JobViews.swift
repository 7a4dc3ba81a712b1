internal import Inspection
internal import SchedulerServer
internal import Wire

/// The views of jobs and schedules; see docs/reference/metrics.md. None of them has arguments or values.
enum JobViews {
    /// The page asks every second.
    private static let outputBytesMax = 64 << 10
    private static let stepsPerPage = 200
    private static let changeParameters = ["do", "id", "until", "as_of", "force", "anew", "may_skip"]
    private static let verbs = [
        "retry": "retry", "cancel": "cancel_many", "delete": "delete", "run_now": "run_now",
    ]

    static func all(of control: SchedulerControl) -> [View] {
        let filters = ["state", "function", "error", "key", "search", "error_group"]
        return [
            View("jobs", parameters: filters + ["before", "limit"]) { given in
                let limit = try given.number("limit", in: 1...1_000, or: 100)
                var (before, jobs) = (
                    Optional(Int64(try given.number("before", in: 1...Int.max, or: .max))), [ServiceRow]()
                )
                let functions = try await control.listing(of: "jobs", verb: "list_functions").map(
                    ServiceRow.init)
                while let from = before, jobs.count < limit, !functions.isEmpty {
                    let own = [
                        ("before", NeutralValue.int(from)), ("limit", NeutralValue(limit - jobs.count)),
                    ]
                    let page = try await call(control, "jobs", "list_page", "", pairs(filters, given) + own)
                    (before, jobs) = (page.number("next"), jobs + page.rows("jobs"))
                }
                let next = functions.isEmpty ? nil : before
                return ["functions": functions, "jobs": jobs, "next_page": next] as JSONObject
            },
            View("job_counts", parameters: filters + ["limit"]) { given in
                let limit = NeutralValue(try given.number("limit", in: 0...1_000, or: 100))
                // A service that nobody uses is not woken for this.
                guard let totals = try await control.listing(of: "jobs", verb: "list_totals").first else {
                    return ["all": nil, "matching": nil] as JSONObject
                }
                let arguments = pairs(filters, given) + [("limit", limit)]
                let matching = try await call(control, "jobs", "list_counts", "", arguments)
                return ["all": ServiceRow(totals), "matching": matching] as JSONObject
            },
            View("job", parameters: ["id", "after"]) { given in
                let id = try given.text("id")
                let job = try await call(
                    control, "jobs", "show", id, [("tail", NeutralValue(outputBytesMax))])
                let after = NeutralValue(try given.number("after", in: 0...Int.max, or: 0))
                let page = try await call(
                    control, "jobs", "steps", id, [("after", after), ("limit", NeutralValue(stepsPerPage))])
                // At the top, its `error` would look like that of the view.
                return ["job": job, "steps": page.rows("steps"), "next_page": page.number("next")]
                    as JSONObject
            },
            View("schedules") { _ in
                ["schedules": try await control.listing(of: "schedules").map(ServiceRow.init)]
            },
            View("change_jobs", parameters: changeParameters + filters, isAction: true) { given in
                try await changeJobs(control, given, filter: pairs(filters, given))
            },
            View("pause", parameters: ["do", "of", "name"], isAction: true) { given in
                let (verb, service) = (try given.text("do"), try given.text("of"))
                guard ["pause", "resume"].contains(verb), ["jobs", "queues", "schedules"].contains(service)
                else {
                    throw ViewFailure(
                        .invalid, "`do` is pause or resume, and `of` is jobs, queues or schedules")
                }
                return ["changed": try await call(control, service, verb, try given.text("name"))]
            },
            View("run_schedule", parameters: ["name"], isAction: true) { given in
                ["task": try await call(control, "schedules", "run", try given.text("name"))]
            },
        ]
    }

    private static func changeJobs(
        _ control: SchedulerControl, _ given: ViewArguments, filter: [(String, NeutralValue)]
    ) async throws -> JSONObject {
        guard let verb = verbs[try given.text("do")], (given["id"] == nil) != filter.isEmpty else {
            throw ViewFailure(
                .invalid, "`do` is retry, cancel, delete or run_now, with either `id` or a filter")
        }
        let maySkip = try flag("may_skip", given)
        var arguments = Dictionary(uniqueKeysWithValues: filter)
        arguments["many"] = .bool(given["id"] == nil)
        for name in ["until", "as_of"] where given[name] != nil {
            arguments[name] = NeutralValue(try given.number(name, in: 0...Int.max, or: 0))
        }
        if try flag("force", given) { arguments["force"] = .bool(true) }
        if try flag("anew", given) { arguments["anew"] = .bool(true) }
        let name = given["id"] ?? "all"
        var changed: Int64 = 0
        var skipped: [String: Int64] = [:]
        while true {
            let step = try await value(control, "jobs", verb, name, arguments.map { ($0, $1) })
            changed += ServiceRow(step).number("changed") ?? 0
            skipped.merge(step.skippedJobs, uniquingKeysWith: +)
            guard let next = ServiceRow(step).number("next") else { break }
            arguments["after"] = .int(next)
            arguments["until"] = step["until"]
        }
        guard maySkip || skipped.isEmpty else {
            let why = skipped.keys.sorted().joined(separator: "; ")
            throw ViewFailure(.invalid, "\(changed) jobs were changed, and others were skipped: \(why)")
        }
        return maySkip ? ["changed": changed, "skipped": skipped] : ["changed": changed]
    }

    private static func flag(_ name: String, _ given: ViewArguments) throws(ViewFailure) -> Bool {
        guard let flag = Bool(given[name] ?? "false") else {
            throw ViewFailure(.invalid, "`\(name)` is true or false")
        }
        return flag
    }

    private static func pairs(_ names: [String], _ given: ViewArguments) -> [(String, NeutralValue)] {
        names.compactMap { name in given[name].map { (name, NeutralValue.string($0)) } }
    }

    private static func call(
        _ control: SchedulerControl, _ service: String, _ verb: String, _ name: String,
        _ arguments: [(String, NeutralValue)] = []
    ) async throws -> ServiceRow {
        ServiceRow(try await value(control, service, verb, name, arguments))
    }

    private static func value(
        _ control: SchedulerControl, _ service: String, _ verb: String, _ name: String,
        _ arguments: [(String, NeutralValue)]
    ) async throws -> NeutralValue {
        let map = NeutralValue.map(arguments.map { NeutralPair(.string($0), $1) })
        let reply = try await control.call(service, verb: verb, name: name, arguments: map)
        if reply == .null { throw ViewFailure(.notFound, "there is no job \"\(name.prefix(80))\"") }
        if reply["code"] != nil { throw ViewFailure(.invalid, reply["message"]?.string ?? "") }
        return reply
    }
}
