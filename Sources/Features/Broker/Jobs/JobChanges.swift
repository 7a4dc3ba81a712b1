// The verbs that retry, cancel, delete or update one job or many. A call does a bounded part of the work, and
// says where the next one goes on. So other tasks are served in between, and no job is looked at twice.

import Services
import TaskModel
import Wire

extension Jobs {
    /// In the place of an id, it stands for all jobs that pass the filter.
    private static var many: String { "*" }

    /// Whether the call is for all jobs that pass its filter. A user's text never widens a request.
    private func isForMany(_ call: Call, _ arguments: Arguments, _ host: ServiceHost) throws(ServiceFailure)
        -> Bool
    {
        guard call.name == Self.many else { return false }
        for name in ["function", "error"] where try arguments.text(name) == "" {
            throw ServiceFailure(.invalid, "the filter `\(name)` is empty; give a text, or leave it out")
        }
        // Asking for no arguments throws exactly if the call has some.
        let isBare = (try? call.arguments()) != nil
        guard isBare, call.caller.kind != .guest else { return true }
        // Clients of 0.4.0 send a bare call for a job whose id is "*". Their `delete` of all jobs is the same
        // request, so that one has to go on working.
        guard call.verb == "delete" else { return false }
        host.warn(
            "deletion of all jobs",
            "all finished jobs are deleted for a client of version 0.4.0, which also asks for that when it "
                + "is given the id `*`. Upgrade the client")
        return true
    }

    private enum Verdict {
        case changed
        /// The verb does not concern a job in this state.
        case passed
        case skipped(why: String)
    }

    func change(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let own = ["cancel_many": ["running"], "update": ["definition"], "retry": ["force"]][call.verb] ?? []
        let arguments = try call.arguments(among: JobFilter.argumentNames + ["after", "until"] + own)
        let filter = try JobFilter(arguments, now: host.now)
        let isOne = try !isForMany(call, arguments, host)
        let stops = try arguments.flag("running") ?? true
        let isForced = try arguments.flag("force") == true || isOne
        // Jobs that are enqueued meanwhile are left alone.
        let until = try arguments.number("until", in: 0...Int64.max - 1) ?? state.lastNumber
        var (rest, code) = (ArraySlice<EnqueuedJob>(), JobDefinition?.none)
        if call.verb == "update" {
            code = state.definitions[try arguments.text("definition") ?? ""]
            guard code != nil else { return host.answer(call, .bool(false)) }
        }
        if !isOne {
            rest = state.index.jobs(after: try arguments.number("after") ?? 0, before: until + 1)
        } else if let job = state.jobs[call.name] {
            rest = [job]
        } else {
            return host.answer(call, .null)
        }
        // A copy, because a job that is deleted changes the index.
        let (page, total) = (Array(rest.prefix(Limits.scannedJobsMax)), rest.count)
        rest = []
        var (changed, seen, skipped) = (0, 0, [String: Int]())
        for job in page where changed < Limits.changedJobsMax {
            seen += 1
            guard filter.matches(job) else { continue }
            let verdict =
                if let code {
                    isOne || filter.function != nil || job.path == code.path
                        ? update(job, to: code, isNamed: isOne, host) : Verdict.passed
                } else if call.verb == "retry" {
                    retry(
                        job, evenIfCancelled: isOne || filter.state != nil, isForced: isForced, for: call,
                        host)
                } else if call.verb == "delete" {
                    delete(job, host)
                } else {
                    cancelAmongMany(job, evenIfBegun: stops, host)
                }
            if case .changed = verdict { changed += 1 }
            if case .skipped(let why) = verdict { skipped[why, default: 0] += 1 }
        }
        let reasons = skipped.sorted { $0.key < $1.key }.map { NeutralPair(.string($0), NeutralValue($1)) }
        let reply = NeutralValue(pairs: [
            "changed": NeutralValue(changed), "skipped": .map(reasons), "until": .int(until),
            "next": seen < total ? .int(page[seen - 1].number) : .null,
        ])
        host.finish(call, reply, recording: nil)
    }

    private func retry(
        _ job: EnqueuedJob, evenIfCancelled: Bool, isForced: Bool, for call: Call, _ host: ServiceHost
    )
        -> Verdict
    {
        guard job.end?.state == .failed || job.end?.state == .cancelled && evenIfCancelled else {
            return .passed
        }
        guard let arguments = job.arguments else { return .skipped(why: Self.lackOfArguments) }
        guard isForced || !job.hasBegun || job.definition?.isIdempotent == true else {
            return .skipped(
                why: "it is not idempotent, and may have done its work; name its id, or force the retry")
        }
        guard state.keys[job.key] == nil else { return .skipped(why: "an unfinished job has the same key") }
        guard host.hasRoom(for: arguments.bytes.count + Limits.serviceRowBytes) else {
            return .skipped(why: "unfinished work fills --broker-memory; try again when it is done")
        }
        host.record(Change("retry", job.id, [host.now, call.id.session.number]), of: self)
        return .changed
    }

    private static var lackOfArguments: String {
        "it cannot be retried, because an earlier release has not kept its arguments"
    }

    private func delete(_ job: EnqueuedJob, _ host: ServiceHost) -> Verdict {
        guard job.end != nil else { return .skipped(why: "it has not ended; cancel it first") }
        host.record(Change("expire", job.id), of: self)
        return .changed
    }

    private func cancelAmongMany(_ job: EnqueuedJob, evenIfBegun: Bool, _ host: ServiceHost) -> Verdict {
        guard job.end == nil, !job.isCancelled else { return .passed }
        guard evenIfBegun || !job.hasBegun else { return .skipped(why: "it has begun") }
        job.isUnwanted = true
        cancel(job, evenIfBegun: evenIfBegun, host)
        return .changed
    }

    /// The job keeps its arguments and options.
    private func update(_ job: EnqueuedJob, to code: JobDefinition, isNamed: Bool, _ host: ServiceHost)
        -> Verdict
    {
        guard job.end?.state != .succeeded else { return .passed }
        guard let old = job.definition?.template else { return .skipped(why: Self.lackOfArguments) }
        guard job.end != nil || job.task == nil else {
            return .skipped(why: "it runs, or its task waits for a slot")
        }
        if let why = Self.whyNot(give: code.template, to: job, insteadOf: old, isNamed: isNamed) {
            return .skipped(why: why)
        }
        let digest = old.options.reduce(UInt64(0xcbf2_9ce4_8422_2325)) {
            ($0 ^ UInt64($1)) &* 0x100_0000_01b3
        }
        let name = "\(SessionID(digest))+\(code.name)"
        if state.definitions[name] == nil {
            guard host.hasRoom(for: code.template.bytes + old.options.count) else {
                return .skipped(why: "unfinished work fills --broker-memory; try again when it is done")
            }
            host.record(Change(defining: name, as: code.template.copy(options: old.options)), of: self)
        }
        host.record(Change("update", job.id, texts: [name]), of: self)
        return .changed
    }

    /// The modules that make the classes and functions which a pickle has by value.
    private static let makersOfCode = ["isthmus_bridge.classes", "isthmus_bridge.namespaces"].map {
        Array($0.utf8)
    }

    private static func whyNot(give new: Job, to job: EnqueuedJob, insteadOf old: Job, isNamed: Bool)
        -> String?
    {
        guard old.kind == new.kind else { return "its arguments are encoded for another kind of function" }
        if old.code != nil, new.code == nil {
            return "it has files, packages or variables of its client, and this client sends none"
        }
        if let arguments = job.arguments, arguments.codec == .pickle,
            makersOfCode.contains(where: { arguments.bytes.firstRange(of: $0) != nil })
        {
            return "its arguments contain a class or function of the old script; enqueue them anew"
        }
        if isNamed { return nil }
        // Different command lines have the name of their program, and all lambdas of a scope have one name.
        let isVague = new.kind == .command || new.function.hasSuffix("<lambda>")
        let names = [old, new].map { $0.function.split(separator: ":").last }
        guard names[0] == names[1], !isVague || old.digest == new.digest else {
            return "its function or command line may be another one; update it by its id"
        }
        return nil
    }

    /// Answers whether that has changed anything.
    func pause(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        _ = try call.arguments()
        let isChange = state.paused.contains(call.name) != (call.verb == "pause")
        if call.verb == "pause" {
            try host.checkRoom(for: Limits.serviceRowBytes)
        } else if !isChange,
            let other = JobFilter.names(of: call.name, at: call.name).first(where: state.paused.contains)
                ?? state.paused.sorted().first(where: { $0.hasSuffix(":" + call.name) })
        {
            throw ServiceFailure(.invalid, "these jobs are paused under the name \(other); resume that")
        }
        host.finish(call, .bool(isChange), recording: isChange ? Change(call.verb, call.name) : nil)
    }
}
