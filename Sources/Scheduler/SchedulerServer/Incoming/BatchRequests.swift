// Answers what clients ask about batches; see "Batches" in docs/internals/wire-protocol.md.

import SchedulerCore
import SessionTransport
import TaskModel
import Wire

/// The answer to `forget`. It waits until no later scheduler can bring the batch back.
struct DelayedAnswer {
    let client: ClientPeer
    let request: UInt64
    let value: NeutralValue
    /// The number of the last fact of its turn; nil during that turn.
    var fact: UInt64?
}

final class BatchRequests: Part {
    let tables: Tables
    private let results: Results
    private let sessions: Sessions

    private var answers: [DelayedAnswer] = []

    init(_ tables: Tables, results: Results, sessions: Sessions) {
        self.tables = tables
        self.results = results
        self.sessions = sessions
    }

    func answer(_ request: BatchRequest, of client: ClientPeer) {
        if let access = client.access, access.isSuspended(in: tables) {
            let denial = Self.map([("sessions", .array([])), ("error", .string(TaskAccess.endedText))])
            return client.link.write(.batchReport, request.number, denial)
        }
        var members =
            request.verb == .list
            ? peers.allClients().filter { $0.batch != nil && !$0.isKeptForJobs }
            : peers.directory.sessions(named: request.name).compactMap { peers.client($0) }
        members.sort { ($0.about.connectedAt, $0.handle.index) < ($1.about.connectedAt, $1.handle.index) }
        let ofJobs = peers.jobTasks(named: request.verb == .list ? nil : request.name)
        // They are counted with the first session of their batch. If that has gone, their own stands for it.
        var counts = Dictionary(ofJobs.map { ($0.batch.exact, $0.sequences.count) }, uniquingKeysWith: +)
        var sessions: [NeutralValue] = []
        var dropped = droppedSessions(for: request, isKept: !members.isEmpty || !ofJobs.isEmpty)[...]
        // The tasks of these sessions keep their places in the list, so they are not missing from it.
        let listed = dropped.flatMap(\.runs).reduce(0) { $0 + Int($1.count) }
        let missing = max(0, peers.directory.droppedCounts[request.name, default: 0] - listed)
        for member in members {
            while let first = dropped.first, first.about.connectedAt <= member.about.connectedAt {
                sessions.append(describe(dropped.removeFirst()))
            }
            let name = member.batch?.name ?? ""
            let count = counts.removeValue(forKey: name.exact) ?? 0
            sessions.append(describe(member, as: name, jobTasks: count, withTasks: request.verb == .describe))
        }
        sessions += dropped.map { describe($0) }
        for (name, owner, _) in ofJobs {
            guard let count = counts.removeValue(forKey: name.exact) else { continue }
            sessions.append(describe(owner, as: name, jobTasks: count, withTasks: request.verb == .describe))
        }
        var answer: [(String, NeutralValue)] = [("sessions", .array(sessions))]
        if request.verb == .describe { answer.append(("batches", .int(Int64(peers.directory.nameCount)))) }
        if request.verb == .describe, missing > 0 { answer.append(("missing", .int(Int64(missing)))) }
        if request.verb == .describe, members.contains(where: \.membership.hasInnerValues) {
            results.batches.promiseInnerValues()
        }
        if request.verb == .forget {
            if let user = members.first(where: { $0.transport != nil })?.about {
                let text =
                    "the batch \(request.name) is in use by process \(user.processID) on \(user.host); "
                    + "close that client first"
                answer = [("sessions", .array([])), ("error", .string(text))]
            } else {
                for (_, owner, sequences) in ofJobs {
                    for task in sequences.sorted().compactMap({ core.task(owner.handle, sequence: $0) }) {
                        absorb(.cancelRequested(task, .evenIfRunning))
                    }
                }
                for member in members { self.sessions.close(member) }
                results.batches.dropped.forget(request.name)
                let delayed = DelayedAnswer(client: client, request: request.number, value: Self.map(answer))
                return answers.append(delayed)
            }
        }
        client.link.write(.batchReport, request.number, Self.map(answer))
    }

    /// Call it when all actions of the turn have been performed.
    func sendDelayedAnswers() {
        if answers.isEmpty { return }
        for index in answers.indices where answers[index].fact == nil {
            answers[index].fact = state.lastNumber
        }
        while let answer = answers.first, answer.fact ?? .max <= state.toldUpTo {
            answers.removeFirst()
            guard answer.client.transport != nil else { continue }
            answer.client.link.write(.batchReport, answer.request, answer.value)
        }
    }

    /// Oldest first. The reader of a batch that is gone altogether gets an error for that instead.
    private func droppedSessions(for request: BatchRequest, isKept: Bool) -> [DroppedSessions.Session] {
        guard request.verb == .describe else { return [] }
        if !isKept { results.batches.dropped.forget(request.name) }
        let retention = configuration.resultsRetention
        let found = results.batches.dropped.report(of: request.name, now: now, retention: retention)
        return found.sorted { $0.about.connectedAt < $1.about.connectedAt }
    }

    /// A task that attaches to one of its tasks ends as lost.
    private func describe(_ session: DroppedSessions.Session) -> NeutralValue {
        let opened = (session.about.connectedAt + configuration.clockOrigin).nanoseconds / 1_000
        let count = Int64(session.runs.reduce(0) { $0 + $1.count })
        return Self.map([
            ("name", .string(session.batch)), ("session", .unsigned(session.about.session.rawValue)),
            ("user", .string(session.user)), ("host", .string(session.about.host)), ("opened", .int(opened)),
            ("connected", .bool(false)), ("unfinished", .int(0)), ("finished", .int(count)),
            ("unfetched", .int(0)), ("bytes", .int(0)), ("tasks", Self.list(session.runs)),
        ])
    }

    private func describe(_ client: ClientPeer, as name: String, jobTasks: Int, withTasks: Bool)
        -> NeutralValue
    {
        let isMember = client.batch?.name.exact == name.exact
        let kept = (isMember ? core.tasks(of: client.handle) : []).filter {
            !core.isReleased($0) && !tasks[$0].result.contains(.attached)
        }
        let ended = kept.filter { tasks[$0].result.contains(.ended) }
        let opened = (client.about.connectedAt + configuration.clockOrigin).nanoseconds / 1_000
        var pairs: [(String, NeutralValue)] = [
            ("name", .string(name)),
            ("session", .unsigned(client.about.session.rawValue)),
            ("user", .string(client.hello.fields["user"]?.string ?? "")),
            ("host", .string(client.about.host)),
            ("opened", .int(opened)),
            ("connected", .bool(isMember && client.transport != nil)),
            ("unfinished", .int(Int64(kept.count - ended.count + jobTasks))),
            ("finished", .int(Int64(ended.count))),
            ("unfetched", .int(Int64(ended.count { !tasks[$0].result.contains(.fetched) }))),
            ("bytes", .int(ended.reduce(0) { $0 + Int64(results.batches.resultBytes(of: $1)) })),
        ]
        guard withTasks else { return Self.map(pairs) }
        pairs.append(("tasks", Self.list(kept.map { tasks[$0].id.sequence }.runs)))
        return Self.map(pairs)
    }

    private static func list(_ runs: [(first: UInt64, count: UInt64)]) -> NeutralValue {
        .array(runs.map { .array([.int(Int64($0.first)), .int(Int64($0.count))]) })
    }

    private static func map(_ pairs: [(String, NeutralValue)]) -> NeutralValue {
        .map(pairs.map { NeutralPair(.string($0), $1) })
    }
}
