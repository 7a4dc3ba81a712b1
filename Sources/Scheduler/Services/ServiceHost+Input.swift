// What the scheduler tells the host: calls, the ends of links, sessions, attempts and tasks, and the entries
// of the store.

package import TaskModel
package import Wire

extension Limits {
    /// Less than this between the two clocks is no step: they are not read at the same moment.
    package static let clockStepMin: Microseconds = 2_000_000
}

extension ServiceHost {
    private var names: [String] { services.map(\.name) }

    // MARK: Calls

    /// - Parameter caller: describes the session, if this is its first call over its link.
    /// - Throws: if the caller has broken the protocol.
    package func take(_ record: ServiceCall, from session: SessionID, caller made: () -> Caller)
        throws(WireError)
    {
        let caller = callers[session] ?? made()
        if caller.latest == 0 { callers[session] = caller }
        // The calls of a guest come from several threads, and none is ever repeated.
        guard caller.kind == .guest ? caller.open[record.request] == nil : record.request > caller.latest
        else {
            throw WireError("the request \(record.request) follows the request \(caller.latest)")
        }
        caller.note(record)
        // `serve` refuses a call of an unknown service.
        guard (try? service(record.service))?.recallsTasks(record.verb) == true else {
            return serve(record, of: caller)
        }
        holdingReplies(to: caller) { serve(record, of: caller) }
    }

    private func serve(_ record: ServiceCall, of caller: Caller) {
        if caller.kind == .durableClient, let value = receipts.reply(to: record.request, of: caller.session),
            (try? service(record.service))?.stands(value, to: record.verb) != false
        {
            return hold(.reply(ServiceReply(request: record.request, value: value), to: caller))
        }
        do throws(ServiceFailure) {
            let call = Call(record, from: caller, to: try service(record.service))
            try check(call)
            try checkStore(for: call)
            watch(call.owner)
            try call.service.call(call, self)
            if call.isOpen { keep(call) }
        } catch {
            refuse(record.request, record.verb, of: caller, error)
        }
    }

    package func take(_ demand: ServiceDemand, from session: SessionID) {
        guard let call = callers[session]?.open[demand.request] else { return }
        guard demand.limit > 0 else {
            let message = call.service.whyUnanswered(call, self) ?? "the call was cancelled"
            return cancel([call], ServiceFailure(.cancelled, message))
        }
        call.limit = max(call.limit, demand.limit)
        call.received = max(call.received, min(demand.received, call.sent))
        call.service.changed(call, self)
    }

    private func service(_ name: String) throws(ServiceFailure) -> any HostedService {
        if let service = services.first(where: { $0.name == name }) { return service }
        throw ServiceFailure(
            .invalid, "this scheduler has no service \(name), only \(names.joined(separator: ", "))")
    }

    private func check(_ call: Call) throws(ServiceFailure) {
        guard call.name.utf8.count <= Limits.serviceNameBytesMax,
            !call.name.isEmpty || call.verb.hasPrefix("list")
        else {
            throw ServiceFailure(.invalid, "a name has 1 to \(Limits.serviceNameBytesMax) bytes")
        }
        guard call.valueBytes <= Limits.serviceValueBytesMax else {
            throw ServiceFailure(
                .tooLarge,
                "\(call.valueBytes) bytes are more than the limit of \(Limits.serviceValueBytesMax); send "
                    + "the path or the key of the data instead")
        }
        if call.caller.kind == .guest { try call.checkAsGuest() }
        if lacksState { try checkState(for: call) }
    }

    /// Only calls that wait count, so a caller at the limit can still release what others wait for.
    private func keep(_ call: Call) {
        let caller = call.caller
        caller.open[call.id.request] = call
        caller.openBytes += call.valueBytes
        guard caller.open.count > Limits.openCallsMax || caller.openBytes > Limits.openCallBytesMax else {
            return
        }
        let message =
            "a client has at most \(Limits.openCallsMax) calls that wait, with \(Limits.openCallBytesMax) "
            + "bytes; wait for some of them"
        cancel([call], ServiceFailure(.limit, message))
    }

    /// All are closed before a service hears of the first, so that none of them gets what another gives up.
    private func cancel(_ calls: [Call], as state: Call.State = .cancelled, _ failure: ServiceFailure?) {
        for call in calls { close(call, as: state) }
        for call in calls.sorted(by: { $0.id < $1.id }) {
            call.service.changed(call, self)
            if let failure { refuse(call.id.request, call.verb, of: call.caller, failure) }
        }
    }

    /// The service and the name in the newest call of a session that has not ended.
    package func newestOpenCall(of session: SessionID) -> (service: String, verb: String, name: String)? {
        callers[session]?.open.values.max { $0.id < $1.id }.map { ($0.service.name, $0.verb, $0.name) }
    }

    // MARK: Workers

    /// - Parameter parts: the services of which the worker has a part.
    package func workerJoined(_ worker: SessionID, parts: [String]) {
        if parts.isEmpty { return }
        workers[worker] = parts
        workerChanges += 1
    }

    package func workerLeft(_ worker: SessionID) {
        if workers.removeValue(forKey: worker) != nil { workerChanges += 1 }
    }

    /// A message for a service that this scheduler lacks is dropped.
    package func take(_ message: ServiceMessage, from worker: SessionID) {
        try? service(message.service).take(message.bytes, from: worker, self)
    }

    // MARK: Ends

    /// The session goes on over another link, where its client repeats its open calls.
    package func linkReplaced(of session: SessionID) { disconnect(session, as: .detached) }

    /// Nobody waits for the client of this session any longer.
    package func left(_ session: SessionID) {
        disconnect(session, as: .cancelled)
        for owner in (owners.removeValue(forKey: session) ?? []).sorted() { end(owner) }
    }

    /// The session is closed, so its client cannot repeat anything. A standby is told too.
    package func forget(_ session: SessionID) { receipts.forget(session) }

    package var watchesAttempts: Bool { !attempts.isEmpty }

    package func watchesAttempts(of task: TaskID) -> Bool { !attempts.isEmpty && attempts[task] != nil }

    /// Gives up what is held by attempts that have ended: those of one task, or all.
    package func checkAttempts(of task: TaskID? = nil, isRunning: (AttemptID) -> Bool) {
        let watched = task.map { Array(attempts[$0] ?? []) } ?? Array(attempts.values.joined())
        let ended = watched.filter { $0.attempt.map(isRunning) == false }.sorted()
        let failure = ServiceFailure(.cancelled, "the task that made this call has ended")
        for owner in ended {
            cancel(callers[owner.session]?.open.values.filter { $0.owner == owner } ?? [], failure)
        }
        for owner in ended {
            owners[owner.session]?.remove(owner)
            end(owner)
        }
    }

    package func taskEnded(_ task: TaskID, _ end: TaskEnd) {
        for service in services { service.taskEnded(task, end, self) }
        endRecall(of: task)
        hold(.release(task))
    }

    private func disconnect(_ session: SessionID, as state: Call.State) {
        guard let caller = callers.removeValue(forKey: session) else { return }
        caller.isConnected = false
        cancel(Array(caller.open.values), as: state, nil)
    }

    private func end(_ owner: Owner) {
        if let task = owner.attempt?.task {
            attempts[task]?.remove(owner)
            if attempts[task]?.isEmpty == true { attempts[task] = nil }
        }
        for service in services { service.ownerLeft(owner, self) }
    }

    // MARK: Turns

    /// Sets `now` and `instant`.
    package func setTime(_ time: Microseconds, at moment: Instant) {
        let lost = now + (moment - instant).nanoseconds / 1_000 - time
        let wasSetBack = now != 0 && lost > Limits.clockStepMin
        (now, instant) = (time, moment)
        for service in services where wasSetBack { service.clockWasSetBack(by: lost, self) }
    }

    package func decide() {
        for service in services { service.decide(self) }
        releaseReplies()
    }

    package var wakeUp: Microseconds { services.reduce(heldRepliesDue) { min($0, $1.wakeUp) } }

    package var jobs: [Job] { services.flatMap(\.jobs) }

    // MARK: The store

    package func restore(_ entry: ServiceEntry) throws(WireError) {
        if var change = entry.change {
            if entry.version == 1 { change.name = spellings.first(of: change.name, in: entry.service) }
            guard let service = try? service(entry.service) else {
                throw WireError(
                    "it has a change of the unknown service \(entry.service); use a newer release")
            }
            try service.apply(change)
        }
        if let receipt = entry.receipt { receipts.add(receipt) }
    }

    package func snapshot(_ write: (ServiceEntry) -> Void) {
        for service in services {
            service.snapshot { write(ServiceEntry(service: service.name, change: $0)) }
        }
        receipts.snapshot { write(ServiceEntry(receipt: $0)) }
    }

    /// All entries have been restored, and this scheduler leads.
    /// - Parameters:
    ///   - isOpen: whether a session has been restored.
    ///   - isAwaited: whether its client is expected to return, too.
    package func leads(isOpen: (SessionID) -> Bool, isAwaited: (SessionID) -> Bool) {
        for session in receipts.sessions where !isOpen(session) { receipts.forget(session) }
        for service in services { service.leads(self) }
        for session in owners.keys.sorted(by: { $0.rawValue < $1.rawValue }) where !isAwaited(session) {
            left(session)
        }
    }
}
