// How a pool knows whether its actors take calls. The scheduler tells it when one starts, dies or ends, and
// why. Only the answer to a probe makes an actor ready, because the scheduler knows neither the actor's
// methods nor whether it is still in a call that was stopped.

import CoreMetrics
import Logging
import PoolCore
import TaskModel
import Wire

extension Limits {
    /// An actor whose constructor has failed so often in a row cannot load.
    fileprivate static let poolFailedStartsMax = 3
}

/// What the scheduler says of an actor.
struct ActorReport: Sendable {
    private(set) var isRunning = false
    private(set) var restarts = 0
    private(set) var heldUp: String?
    private(set) var why = "is starting; the cluster's log has its failures"
    /// How often in a row its constructor has failed.
    private(set) var failedStarts = 0

    var keepsFailing: Bool { failedStarts >= Limits.poolFailedStartsMax }

    fileprivate mutating func update(_ row: NeutralValue) {
        if case .int(let count)? = row["restarts"] {
            failedStarts += max(Int(count) - restarts, 0)
            restarts = Int(count)
        }
        isRunning = row["state"]?.string == "running"
        heldUp = row["held_up"]?.string
        // An actor whose constructor fails counts as running for a moment, and has no reason then.
        why = heldUp ?? row["why"]?.string ?? why
    }

    /// The next restart follows its death, and no failure of its constructor.
    fileprivate mutating func noteReady() { failedStarts = -1 }

    func failure(of actor: RemoteActor) -> IsthmusError {
        let detail = "An actor of the pool has failed \(failedStarts) times in its constructor. It \(why)"
        return .executorCrashed(
            TaskFailure(
                task: actor.id, function: actor.type, attempt: 0, worker: "", detail: detail, output: ""))
    }
}

extension PoolQueue {
    var status: PoolStatus {
        PoolStatus(
            size: members.count { $0.end == nil }, ready: members.count(where: \.isReady),
            waitingCalls: waitingCount,
            runningCalls: tasks.values.reduce(0) { $0 + $1.calls.count { !$0.isOver } },
            problems: problems)
    }

    /// Why members take no calls.
    var problems: [String] {
        members.filter { !$0.isReady }.map { replica in
            if let end = replica.end { return "the \(replica.actor) has ended: \(end)" }
            let isBusy = replica.report.isRunning && replica.report.failedStarts < 0
            return
                "the \(replica.actor) \(isBusy ? "has not answered since its last call" : replica.report.why)"
        }
    }
}

extension PoolMembership {
    /// Follows an actor until it has ended. That keeps neither the pool nor its client alive.
    func watch(_ replica: Replica) {
        let endpoint = ServiceEndpoint(dispatcher.session, "actors", replica.actor.id, isOfTasks: false)
        Task.detached { [weak self, weak replica] in
            var known: ServiceArguments = [:]
            do {
                while true {
                    let row = try await endpoint.call("watch", known).value
                    guard let self, let replica else { return }
                    await self.take(row, of: replica)
                    if row == .null { return }
                    known = ["state": row["state"], "restarts": row["restarts"]]
                }
            } catch {
                if let error = error as? IsthmusError { self?.lose(replica, error) }
            }
        }
    }

    private func lose(_ replica: Replica?, _ error: IsthmusError) {
        dispatcher.update { state, effects, _ in
            if let replica, replica.end == nil { replica.health = .ended(error) }
            effects.change = state.change.take()
        }
    }

    private func take(_ row: NeutralValue, of replica: Replica) async {
        let session = dispatcher.session
        let (before, now, isLast) = dispatcher.update { state, effects, _ in
            let before = replica.report
            if row != .null { replica.report.update(row) }
            let now = replica.report
            // The probe of an actor that has ended brings the reason.
            let isDown =
                row == .null || now.restarts > before.restarts || before.isRunning && !now.isRunning
            if isDown, replica.isReady { replica.health = .unknown }
            if case .unknown = replica.health, !session.isDetached { dispatcher.probe(replica) }
            effects.change = state.change.take()
            return (before, now, state.queue.members.allSatisfy { $0 === replica || $0.end != nil })
        }
        // The count begins anew after a failover.
        guard now.restarts > before.restarts else { return }
        dispatcher.metrics?.restarts.increment(by: now.restarts - before.restarts)
        guard now.keepsFailing else { return }
        let error = now.failure(of: replica.actor)
        if !before.keepsFailing { session.logger.warning("\(error)") }
        guard isClosing || session.state.withLock({ $0.isClosing }) else { return }
        // Whoever closes would wait for ever for the calls that need this actor.
        if isLast { dispatcher.fail(error) } else { lose(replica, error) }
        // This fails only if the session has ended, and the calls with it.
        if !isShared { _ = try? await replica.actor.end() }
    }
}

extension PoolDispatcher {
    /// Asks an actor for nothing. The answer shows that its constructor has run, and that it is free.
    func probe(_ replica: Replica) {
        guard !replica.isProbed, replica.end == nil else { return }
        do throws(IsthmusError) {
            var options = try replica.actor.submission(of: "", TaskOptions()).options
            (options.name, options.isProbe) = ("\(replica.actor.type) (probe)", true)
            let call = try CheckedCall(replica.actor.about.dispatcher, options)
            let names = [""] + (serving?.batching.keys.sorted() ?? [])
            let arguments = try EncodedCall(
                .array(names.map { .string($0) }), NeutralDependencies(), for: call.function.kind)
            let (entry, _) = try session.post(forPool: call, arguments.encoding, after: [], []) {
                [weak self] entry, end in self?.probeEnded(entry, end, of: replica)
            }
            replica.health = .probed
            session.watchDirectAnswer(to: entry.id)
        } catch {
            replica.health = .ended(error)
        }
    }

    /// Learns from the end of a task whether its actor can take the next one.
    func examine(
        _ replica: Replica, after end: TaskEnd, of entry: TaskEntry, _ state: inout State,
        _ effects: inout Effects, _ now: Instant
    ) {
        effects.change = state.change.take()
        guard let outcome = end.outcome else {
            if case .failed(let error) = end, session.hasLost(entry.id) { replica.health = .ended(error) }
            return
        }
        if outcome.firstCause == replica.actor.id {
            if replica.end == nil, case .dependencyFailed(_, let cause)? = outcome.error(of: entry) {
                replica.health = .ended(cause)
            }
            return
        }
        switch outcome.head.status {
        // The actor may be restarting, or still in the compiled code of that call.
        case .lost, .timedOut, .cancelled: if outcome.head.attempt.number > 0 { probe(replica) }
        case .value, .exception, .refused: break
        }
    }

    private func probeEnded(_ entry: TaskEntry, _ end: TaskEnd, of replica: Replica) {
        session.abandon(entry.id)
        // An exception also proves that the constructor has run, and that the actor is free.
        let isAnswer = end.outcome.map { [.value, .exception].contains($0.head.status) } ?? false
        let answer = try? end.outcome?.neutralValue(of: entry)
        update { state, effects, now in
            if replica.isProbed { replica.health = isAnswer ? .ready : .unknown }
            if case .refused(let failure)? = end.outcome?.error(of: entry),
                end.outcome?.head.reason != .limitExceeded
            {
                replica.health = .ended(.refused(failure))
            }
            let missing = answer?["missing"]?.string.map { "`batching` names an unknown method: \($0)" }
            let settings = serving?.passesSettings == true ? nil : answer?["settings"]?.string
            let edited = editedModules(answer?["modules"], of: replica)
            if let problem = missing ?? settings ?? answer?["unbatched"]?.string ?? edited {
                let error = IsthmusError.invalidOptions(problem)
                replica.refusal = error
                replica.health = .ended(error)
            }
            examine(replica, after: end, of: entry, &state, &effects, now)
            if replica.isReady { replica.report.noteReady() }
            if isAnswer, let waited = end.outcome?.head.waitedMicroseconds {
                state.queue.core.answered(by: replica.id, after: .microseconds(Int64(waited)), now: now)
            }
        }
    }

    /// Why the actor must get no calls, if it has other code than the earlier actors of its version.
    private func editedModules(_ checksums: NeutralValue?, of replica: Replica) -> String? {
        guard case .map(let modules)? = checksums else { return nil }
        let edited = replica.version.noteModules(modules)
        if edited.isEmpty { return nil }
        return "the \(replica.actor) has started with another \(edited.joined(separator: ", ")) than the "
            + "earlier actors of its pool, because files were edited that the client does not ship: "
            + "list them in pythonModules, or call `replace`"
    }
}
