// Works through the agenda, at the leader. A job passes three lines before it gets a task:
//
//     the agenda, until it is due  ─▶  its rate, until it has a turn  ─▶  its definition, until that has room

import Services
import TaskModel
import Wire

final class JobStarter {
    private let state: JobState
    /// The definitions that wait for a session, and those that have one without a task, by their names.
    private let withoutSession = WaitingLine()
    private var idle: Set<String> = []
    private var opened: Int64 = 0

    init(_ state: JobState) { self.state = state }

    func decide(for service: Jobs, _ host: ServiceHost) {
        for _ in 0..<Limits.jobStepsPerTurn {
            let hasDropped = service.room.dropOne(for: service, host)
            resumeOne()
            if let next = withoutSession.first as? JobDefinition, makeRoomForSession(service, host) {
                open(next, service, host)
            }
            guard let row = state.agenda.first, row.time <= host.now else {
                if hasDropped || !state.resumed.isEmpty { continue }
                return
            }
            row.leaveLine()
            switch row {
            case let job as EnqueuedJob where job.end != nil:
                host.record(Change("expire", job.id), of: service)
            case let job as EnqueuedJob:
                state.noteDue(job)
                if let rate = job.rate {
                    rate.waiting.put(job, at: job.due)
                } else {
                    job.definition?.ready.put(job)
                }
                if let rate = job.rate { state.review(rate) } else { state.review(job.definition) }
            case let rate as JobRate: review(rate, service, host)
            case let definition as JobDefinition: review(definition, service, host)
            default: preconditionFailure("the agenda has a row of an unknown kind")
            }
        }
    }

    /// The job returns to the agenda, and is parked again if its function is still paused.
    private func resumeOne() {
        guard let line = state.resumed.first else { return }
        if line.first == nil { state.resumed.removeFirst() } else { state.review(line.first) }
    }

    /// Takes the job out of its line if its function is paused, so that it keeps no turn from others.
    private func parks(_ job: EnqueuedJob) -> Bool {
        guard state.isPaused(job.function, at: job.path) else { return false }
        state.setTurn(of: job, false)
        if let definition = job.definition, definition.probe === job { definition.probe = nil }
        state.parked.put(job, at: job.due)
        return true
    }

    var wakeUp: Microseconds {
        if !state.resumed.isEmpty { return 0 }
        if withoutSession.first != nil, state.sessions < Limits.jobsMax || !idle.isEmpty { return 0 }
        return state.agenda.first?.time ?? .max
    }

    private func review(_ rate: JobRate, _ service: Jobs, _ host: ServiceHost) {
        if let correction = rate.correction(at: host.now) { return host.record(correction, of: service) }
        if let job = rate.waiting.first as? EnqueuedJob {
            if parks(job) { return state.review(rate) }
            if let definition = job.definition, definition.trouble != nil, definition.probe !== job {
                // It could not use a turn, and would keep it from the jobs that can.
                definition.ready.putLast(job)
                state.review(definition)
                return state.review(rate)
            }
            guard rate.nextTurn <= host.now else { return state.agenda.put(rate, at: rate.nextTurn) }
            job.definition?.ready.put(job)
            state.setTurn(of: job, true)
            state.review(job.definition)
        } else if rate.users == 0 {
            let end = rate.starts.last.map { $0 + rate.period } ?? 0
            guard end <= host.now else { return state.agenda.put(rate, at: end) }
            host.record(Change("unrate", rate.name), of: service)
        }
    }

    private func review(_ definition: JobDefinition, _ service: Jobs, _ host: ServiceHost) {
        idle.remove(definition.name)
        guard let job = definition.ready.first else { return rest(definition, service, host) }
        if parks(job) { return state.review(definition) }
        definition.idleSince = nil
        guard definition.pausedUntil <= host.now else {
            if !definition.sessions.isEmpty, definition.runs == 0 { idle.insert(definition.name) }
            return state.agenda.put(definition, at: definition.pausedUntil)
        }
        if let rate = job.rate, !job.hasTurn { return sendBack(job, of: definition, to: rate, now: host.now) }
        guard !definition.sessions.isEmpty else {
            return withoutSession.put(definition, at: max(job.due, definition.pausedUntil))
        }
        let usual = min(
            max(Limits.definitionRunsMax, Limits.servedPerSlot * host.slots), Int(Limits.servedMax))
        // One task is enough to learn when a worker can run them again.
        guard definition.runs < (definition.trouble == nil ? usual : 1),
            definition.runBytes < Limits.servedBytesMax
        else { return }
        // Half of the sessions stay for the first ones of other definitions.
        let mayOpen = state.sessions < Limits.jobsMax / 2
        guard let session = definition.session(for: job.client, slots: host.slots, mayOpen: mayOpen) else {
            return open(definition, service, host)
        }
        guard let arguments = job.arguments else { preconditionFailure("an unfinished job has arguments") }
        definition.ready.noteServed(job)
        let task = TaskID(session: session.session, sequence: session.nextSequence)
        if definition.probe === job { definition.probe = nil }
        host.record(Change(running: job, as: task), of: service)
        host.run(session, sequence: task.sequence, arguments: arguments)
        state.review(definition)
    }

    /// The job has left the line of its rate because no worker could run it. While that lasts, only one such
    /// job at a time returns, behind all others.
    private func sendBack(
        _ job: EnqueuedJob, of definition: JobDefinition, to rate: JobRate, now: Microseconds
    ) {
        if definition.trouble == nil {
            rate.waiting.put(job, at: job.due)
            state.review(definition)
        } else if definition.runs == 0, definition.probe.map({ $0.end != nil }) ?? true {
            definition.probe = job
            rate.waiting.put(job, at: now)
        }
        state.review(rate)
    }

    /// None of its jobs is ready.
    private func rest(_ definition: JobDefinition, _ service: Jobs, _ host: ServiceHost) {
        guard definition.runs == 0 else { return }
        let since = min(definition.idleSince ?? .max, host.now)
        definition.idleSince = since
        guard since + Limits.definitionIdleTime <= host.now else {
            if !definition.sessions.isEmpty { idle.insert(definition.name) }
            return state.agenda.put(definition, at: since + Limits.definitionIdleTime)
        }
        close(definition, service, host)
        if definition.users == 0 { host.record(Change("undefine", definition.name), of: service) }
    }

    private func makeRoomForSession(_ service: Jobs, _ host: ServiceHost) -> Bool {
        if state.sessions >= Limits.jobsMax, let name = idle.min(), let definition = state.definitions[name] {
            close(definition, service, host)
        }
        return state.sessions < Limits.jobsMax
    }

    /// Each session gets a new id, since workers may not have forgotten the last one yet.
    private func open(_ definition: JobDefinition, _ service: Jobs, _ host: ServiceHost) {
        opened += 1
        let moment = host.now &+ Int64(host.written) &+ opened << 40
        let id = definition.template.session.number &+ moment &* 0x2545_f491_4f6c_dd1d
        host.record(Change("open", definition.name, [id, 1]), of: service)
        state.review(definition)
    }

    private func close(_ definition: JobDefinition, _ service: Jobs, _ host: ServiceHost) {
        idle.remove(definition.name)
        definition.forgetClients()
        for session in definition.sessions {
            host.record(Change("close", definition.name, [session.session.number]), of: service)
            host.close(job: session)
        }
    }
}
