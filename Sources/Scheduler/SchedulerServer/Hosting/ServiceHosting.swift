// The hook through which the scheduler hosts the services; see docs/internals/services.md. Until a service is
// called or restored, each turn only looks at `isInUse`.
//
//     ServiceHosting.swift   calls, replies, entries and turns
//     JobSessions.swift      the tasks that services run
//     ServiceGuest.swift     callers from the control API

import Logging
import SchedulerCore
import Services
import SessionTransport
import StateStore
import TaskModel
import Wire

final class ServiceHosting {
    let host: ServiceHost
    let actors = ActorService()
    let executors = ExecutorService()
    let nodes: NodeService
    let checks = CheckService()
    let lines = WaitingLines()
    var isInUse = false
    var guests: [SessionID: AsyncStream<ServiceReply>.Continuation] = [:]
    /// The jobs whose function and options this leader has defined in their sessions.
    var definedJobs: Set<SessionID> = []

    /// For the commits that are not confirmed: their count, and that of the host's entries up to them.
    private var unconfirmed: ArraySlice<(commits: UInt64, entries: UInt64)> = []
    private var committed: UInt64 = 0
    /// The turn in which the host was told the time, and how many workers it had then.
    fileprivate var toldAt: Instant?
    fileprivate var workers = 0
    fileprivate var attemptsCheckedAt = Instant.origin
    fileprivate var attemptsDue = Instant.distantFuture
    /// When the leases of the restored clients end, the latest first.
    fileprivate var leases: [(session: SessionID, end: Instant)] = []

    init(_ configuration: SchedulerConfiguration, _ state: StateLog) {
        let writer = state.writer
        nodes = NodeService(expectsMore: !configuration.expected.isEmpty)
        host = ServiceHost(
            configuration.services() + [actors, executors, nodes, checks, PackageService()],
            bytesMax: configuration.serviceBytesMax,
            problem: { $0.problem },
            write: state.isDurable ? { writer.write($0) } : nil)
    }

    /// Tells the host which entries are stored. Call it when all that were written are in commits.
    func follow(_ state: StateLog) {
        if host.written > committed {
            committed = host.written
            unconfirmed.append((state.commits, committed))
        }
        while let first = unconfirmed.first, first.commits <= state.confirmedCommits {
            host.stored = first.entries
            unconfirmed.removeFirst()
        }
    }

    /// Whether `follow` would change something.
    fileprivate func isBehind(_ state: StateLog) -> Bool {
        host.written > committed || unconfirmed.first?.commits ?? .max <= state.confirmedCommits
    }
}

extension CommitWriter {
    func write(_ entry: ServiceEntry) { write(.service) { entry.encode(into: &bytes) } }
}

extension SchedulerLoop {
    /// The host, ready for the input of this turn.
    var services: ServiceHost {
        guard hosting.toldAt != now else { return hosting.host }
        (hosting.toldAt, hosting.isInUse) = (now, true)
        let time = configuration.wallClock?().nanoseconds ?? (now + configuration.clockOrigin).nanoseconds
        (hosting.host.now, hosting.host.instant) = (time / 1_000, now)
        return hosting.host
    }

    /// What all services keep.
    package var serviceBytes: Int { hosting.host.bytes }

    var serviceFields: [Field] {
        let names = hosting.host.names
        return names.isEmpty ? [] : [Field("services", .string(names.joined(separator: "\n")))]
    }

    mutating func take(_ call: ServiceCall, from client: ClientPeer) throws(WireError) {
        if let access = client.access, access.isSuspended(in: self) {
            return Self.write(TaskAccess.denial(of: call), over: client.link)
        }
        let about = client.about
        try take(call, from: about.session) {
            Caller(
                about.session, client.isDurable ? .durableClient : .client, python: about.python,
                cloudpickle: about.cloudpickle)
        }
    }

    /// Call it when the store has been read, and the sessions wait for their clients.
    mutating func leadServices() {
        let host = services
        host.leads(isOpen: { client($0) != nil }, isAwaited: { client($0)?.hasLeft == false })
        dropLeftovers(besides: host.jobs)
        // Their tasks wait for them for longer, but that keeps nobody else from working.
        let leases = returning.absentClients.map { ($0.client.about.session, now + lease(of: $0.client)) }
        hosting.leases = leases.sorted { $0.1 > $1.1 }.map { (session: $0.0, end: $0.1) }
    }

    private func lease(of client: ClientPeer) -> Interval {
        let asked = client.hello.fields["lease_ms"]?.unsigned.map {
            Interval.milliseconds(Int64(clamping: $0))
        }
        let granted = asked.map { min($0, configuration.clientLeaseMax) } ?? configuration.clientLease
        return max(granted, Limits.restoredLeaseMin)
    }

    /// Call it after the input of a turn, when no actions are pending.
    mutating func tendServices() {
        let host = services
        if hosting.workers != peers.workerCount {
            (hosting.workers, host.slots) = (peers.workerCount, core.status().slots)
        }
        host.awaitsWorkers = !returning.awaitedWorkers.isEmpty
        checkAttempts(host)
        while let lease = hosting.leases.last, lease.end <= now {
            hosting.leases.removeLast()
            if client(lease.session)?.hasReturned == false { host.left(lease.session) }
        }
        if !hosting.lines.isEmpty || core.hasArrivalsAtGates { tendLines() }
        host.decide()
        settle()
        guard !isRetired else { return }
        hosting.follow(state)
        while let effect = host.nextEffect() { perform(effect) }
        settle()
    }

    var servicesDue: Instant {
        let host = hosting.host
        if host.hasEffects || hosting.isBehind(state) || core.hasArrivalsAtGates { return .origin }
        let wakeUp = host.wakeUp
        let due = min(hosting.attemptsDue, hosting.lines.due, hosting.leases.last?.end ?? .distantFuture)
        guard wakeUp < .max, let toldAt = hosting.toldAt else { return due }
        // The time of day may jump, so it is read again every second.
        return min(due, toldAt + .microseconds(min(max(wakeUp - host.now, 0), 1_000_000)))
    }

    /// A task begins or ends a wait. `client` is the one inside the task.
    func noteInLine(_ task: TaskHandle, _ attempt: AttemptID, waits: Bool, through client: ClientPeer) {
        guard core.stopsAtGates(task), core.snapshot(of: task)?.phase == .assigned else { return }
        guard waits else { return hosting.lines.taskGoesOn(task, of: line(of: task), now: now) }
        let place = hosting.host.newestOpenCall(of: client.about.session).flatMap { service, name in
            Limits.linePausePowers[service] == nil ? nil : WaitingLines.Place(service: service, name: name)
        }
        hosting.lines.taskWaits(task, attempt: attempt.number, of: line(of: task), at: place, now: now)
    }

    private func line(of task: TaskHandle) -> WaitingLines.Key {
        WaitingLines.Key(session: tasks[task].id.session, name: displayName(of: tasks[task]))
    }

    private mutating func tendLines() {
        let lines = hosting.lines
        var others: [TaskHandle] = []
        for (task, priority) in core.takeArrivalsAtGates() where core.isAtGate(task) {
            let isBack = core.snapshot(of: task)?.attempt != 0
            if !lines.keeps(task, of: line(of: task), priority: priority, isBack: isBack) {
                others.append(task)
            }
        }
        for task in others.reversed() { absorb(.gate(.taskAdmitted(task))) }
        if lines.isEmpty { return }
        for event in lines.review(core, now: now) { absorb(.gate(event)) }
    }

    /// An attempt only ends in a turn, so an idle scheduler need not look.
    private func checkAttempts(_ host: ServiceHost) {
        hosting.attemptsDue = .distantFuture
        // A worker that has not returned yet may still run the attempts of the last leader.
        guard host.watchesAttempts, returning.awaitedWorkers.isEmpty else { return }
        let due = hosting.attemptsCheckedAt + Limits.ownerCheckInterval
        guard now >= due else { return hosting.attemptsDue = due }
        hosting.attemptsCheckedAt = now
        host.checkAttempts { attempt in
            guard let task = core.task(attempt.task).flatMap({ core.snapshot(of: $0) }) else { return false }
            return task.attempt == attempt.number && [.assigned, .following, .inside].contains(task.phase)
        }
    }

    private mutating func perform(_ effect: ServiceEffect) {
        switch effect {
        case .reply(let reply, let caller):
            if caller.kind == .guest {
                hosting.guests[caller.session]?.yield(reply)
            } else if let client = client(caller.session), client.transport != nil {
                Self.write(reply, over: client.link)
            }
        case .run(let job, let sequence, let arguments): run(job, sequence: sequence, arguments: arguments)
        case .release(let task):
            if let session = core.session(task.session) {
                absorb(.released(session, first: task.sequence, count: 1))
            }
        case .cancel(let id):
            if let task = core.task(id) { absorb(.cancelRequested(task, alsoRunning: true)) }
        case .closeJob(let session): closeJob(session)
        case .message(let message, let session):
            if let worker = core.worker(session).flatMap({ peers.worker($0) }), !worker.isClosed {
                worker.link.write(message)
                if message.service == hosting.executors.name { absorb(.executorsOutdated(worker.handle)) }
            }
        case .warn(let text): logger.warning("\(text)")
        }
    }

    private static func write(_ reply: ServiceReply, over link: OutgoingLink) {
        link.beginRecord(.reply, flags: reply.flags)
        do throws(NeutralError) {
            try reply.encode(into: &link.writer)
        } catch {
            preconditionFailure("the reply of a service cannot be written: \(error)")
        }
        link.endRecord()
    }
}
