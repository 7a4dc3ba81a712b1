// The client's part of direct calls; see docs/internals/direct-calls.md.

import Posix
import TaskModel
import Wire

extension Limits {
    /// How long a caller keeps its thread for the answer of an actor whose calls are shorter than this.
    /// Suspending would add two wake-ups, which take as long as such a call.
    fileprivate static let directWaitMax = Interval.microseconds(500)
    /// Such a caller lets other Swift tasks run at least this often.
    fileprivate static let directYieldInterval = Interval.milliseconds(10)
    /// Each report interrupts the calls for about a millisecond on a busy machine. So a loop, with at least
    /// so many calls since the last one, is reported less often.
    fileprivate static let directLoopCallsMin = 20
    fileprivate static let directLoopReportDelay = Interval.milliseconds(25)
}

/// A direct call that is still to be written.
struct DirectMessage: Sendable {
    let connection: DirectConnection
    let bytes: [UInt8]
    /// Whether the actor's last call was so short that a caller should keep its thread for the answer.
    let isShort: Bool

    init(_ connection: DirectConnection) {
        (self.connection, bytes) = (connection, connection.message)
        isShort = connection.lastRan < Limits.directWaitMax
    }
}

struct DirectCalls: ~Copyable {
    fileprivate struct Callee {
        var lastCall: UInt64 = 0
        var connection: DirectConnection?
        /// Whether the call before the last one had ended when that was made.
        var wasAlone = true
    }

    /// Whether the scheduler allows them, and is taking this client's records.
    var isPossible = false
    /// Whether the loop wakes by itself for the next report.
    fileprivate(set) var isTicking = false
    /// The last actor that this client has made. A call may carry its handle, which the scheduler has to
    /// know.
    var lastActor: UInt64 = 0
    fileprivate var unreported = 0
    fileprivate var reportAt = Instant.origin
    /// A caller that always gets its answer without suspending would keep other Swift tasks from running.
    fileprivate var yieldAt = Instant.origin
    /// By the id of the actor.
    fileprivate var callees: [String: Callee] = [:]
    fileprivate var calleesAtLastSweep = 0
    fileprivate var connections: [DirectConnection] = []
    fileprivate var connectsFrom = Instant.origin
    /// Reports the end of each connection, and the answers that the loop reads. Nil until the first offer.
    fileprivate var poller: Poller?

    fileprivate func setReader(_ reader: DirectConnection.Reader, of connection: DirectConnection) {
        guard connection.call != nil, !connection.isClosed else { return }
        let before = exchange(&connection.reader, with: reader)
        guard (before == .loop) != (reader == .loop) else { return }
        let descriptor = connection.socket.rawValue
        // If it fails, the answer is read when the call has timed out.
        try? poller?.change(descriptor, to: reader == .loop ? .readable : [], token: UInt64(descriptor))
    }

    fileprivate mutating func close(_ connection: DirectConnection) {
        (connection.isClosed, connection.isAllowed) = (true, false)
        // It fails only for a connection that was closed before.
        try? poller?.unwatch(connection.socket.rawValue)
        connections.removeAll { $0 === connection }
        for (actor, callee) in callees where callee.connection === connection {
            callees[actor]?.connection = nil
        }
    }
}

extension ClientSession.State {
    /// Sends a call to the executor of its actor if that is possible, and sets the flags of its submission.
    mutating func route(
        _ task: inout Submitted, to actor: String, within limits: DirectLimits, isStream: Bool,
        isDeferred: Bool
    ) -> Bool {
        if direct.callees.count > 2 * direct.calleesAtLastSweep + 8 {
            direct.callees = direct.callees.filter { $1.connection != nil || entries[$1.lastCall] != nil }
            direct.calleesAtLastSweep = direct.callees.count
        }
        let before = direct.callees[actor, default: .init()].noteCall(task.sequence)
        if direct.isPossible, !isStream, task.dependencies.isEmpty, case .bytes(let bytes) = task.arguments,
            bytes.count < limits.payloadBytes
        {
            let batchFlag = limits == .batch ? Submission.isPoolBatch : 0
            // The actor may also look for the effect of an earlier call of a service.
            if accepted >= direct.lastActor, !calls.hasUnconfirmedChanges,
                before.connection?.send(task, bytes, within: limits, isDeferred: isDeferred) == true
            {
                task.directFlags = Submission.isDirect | batchFlag
                direct.unreported += 1
                entries[task.sequence]?.connection = before.connection
                return true
            }
            let isAlone = entries[before.lastCall] == nil
            // After a series of calls, this one probably begins another.
            if isAlone, before.wasAlone { task.directFlags = Submission.asksForDirect | batchFlag }
            if isAlone != before.wasAlone { direct.callees[actor]?.wasAlone = isAlone }
        }
        before.connection?.hurry()
        return false
    }

    /// Queues the answer for the scheduler, and returns it. Nil if there is none yet.
    fileprivate mutating func takeAnswer(of connection: DirectConnection, isLastChance: Bool = false)
        -> DirectConnection.Answer?
    {
        guard let answer = connection.receive(isLastChance: isLastChance) else { return nil }
        direct.setReader(.nobody, of: connection)
        connection.call = nil
        switch answer {
        case .value(_, let record): outbox.append(.directAnswer(record))
        case .end(let record, let isBroken):
            outbox.append(.directAnswer(record))
            connection.isAllowed = false
            guard isBroken else { break }
            direct.connectsFrom = MonotonicClock.now + Limits.directConnectPause
            direct.close(connection)
        }
        return answer
    }

    /// The connection on which the answer to this task is still to come.
    fileprivate func connection(of task: TaskID) -> DirectConnection? {
        let connection = entries[task.sequence]?.connection
        return connection?.call?.assignment.attempt.task == task ? connection : nil
    }
}

extension DirectCalls.Callee {
    /// Returns its former state.
    fileprivate mutating func noteCall(_ sequence: UInt64) -> Self {
        defer { lastCall = sequence }
        return self
    }
}

extension ClientSession {
    /// Waits a moment for the answer to a direct call, and then leaves that to the loop.
    nonisolated(nonsending) func awaitDirectAnswer(to task: TaskID) async -> ReceivedOutcome? {
        let isCancelled = Task.isCancelled
        let socket = state.withLock { state -> PacketSocket? in
            guard let connection = state.connection(of: task), !connection.wasAwaited else {
                return nil
            }
            connection.wasAwaited = true
            let waits = !isCancelled && connection.lastRan < Limits.directWaitMax
            state.direct.setReader(waits ? .caller : .loop, of: connection)
            return waits ? connection.socket : nil
        }
        guard let socket else { return nil }
        socket.awaitInput(atMost: Limits.directWaitMax)
        var (mustWake, mustYield) = (false, false)
        let outcome = state.withLock { state -> ReceivedOutcome? in
            guard let connection = state.connection(of: task), let sentAt = connection.call?.sentAt else {
                return nil
            }
            switch state.takeAnswer(of: connection) {
            case nil: state.direct.setReader(.loop, of: connection)
            case .end: mustWake = state.mustWake()
            case .value(let outcome, _):
                // Later tasks may be waiting for it at the scheduler.
                let isNeeded = !connection.isAllowed || state.entries[task.sequence]?.isArgument == true
                mustWake = isNeeded && state.mustWake()
                mustYield = sentAt >= state.direct.yieldAt
                if mustYield { state.direct.yieldAt = sentAt + Limits.directYieldInterval }
                return outcome
            }
            return nil
        }
        if let outcome { _ = finish(outcome) }
        if mustWake { wake.signal() }
        if mustYield { await Task.yield() }
        return outcome
    }

    func write(_ direct: DirectMessage) {
        if direct.connection.socket.send(direct.bytes) { return }
        state.withLock { state in
            direct.connection.wasNotSent = true
            // The end of the connection is the answer.
            direct.connection.socket.endInput()
            state.direct.setReader(.loop, of: direct.connection)
        }
    }

    /// Lets the loop read the answer as soon as it comes, for a caller that polls.
    func watchDirectAnswer(to task: TaskID) {
        state.withLock { state in
            guard let connection = state.connection(of: task), connection.reader == .nobody else { return }
            state.direct.setReader(.loop, of: connection)
        }
    }

    /// - Parameter watch: is given the descriptor that the loop has to watch from now on.
    func take(_ offer: DirectOffer, watch: (Int32) throws -> Void) {
        guard let actor = offer.assignment.host?.task.description else { return }
        state.withLock { state in
            guard let callee = state.direct.callees[actor],
                offer.assignment.attempt.task == TaskID(session: state.id, sequence: callee.lastCall)
            else { return }
            if let connection = callee.connection {
                if connection.address == offer.address { return connection.take(offer) }
                state.direct.close(connection)
            }
            let now = MonotonicClock.now
            guard now >= state.direct.connectsFrom,
                state.direct.connections.count < Limits.directConnectionsMax
            else { return }
            do {
                if state.direct.poller == nil {
                    let poller = try Poller()
                    try watch(poller.rawValue)
                    state.direct.poller = consume poller
                }
                let connection = try DirectConnection(offer)
                let descriptor = connection.socket.rawValue
                try state.direct.poller?.watch(descriptor, for: [], token: UInt64(descriptor))
                connection.take(offer)
                state.direct.connections.append(connection)
                state.direct.callees[actor] = .init(lastCall: callee.lastCall, connection: connection)
            } catch {
                // The executor is of another user or container, so its calls go through the scheduler.
                state.direct.connectsFrom = now + Limits.directConnectPause
            }
        }
    }

    /// Reads the answers that no caller waits for. The loop calls it before it takes the requests.
    /// - Returns: when to call it again, and whether the scheduler has to hear of an answer before that.
    func tendDirectCalls(hasInput: Bool, isPossible: Bool, now: Instant) -> (due: Instant, isUrgent: Bool) {
        var outcomes: [ReceivedOutcome] = []
        var isUrgent = false
        let due = state.withLock { state -> Instant in
            state.direct.isPossible = isPossible
            // If it fails, the answers are read when their calls have timed out.
            let ready = hasInput ? (try? state.direct.poller?.wait(until: now, now: now)) ?? [] : []
            var isBusy = state.direct.unreported > 0 || now < state.direct.reportAt
            for connection in state.direct.connections {
                let found = ready.first { $0.token == connection.socket.rawValue }?.readiness
                let isLate = connection.call.map { now - $0.sentAt > Limits.directAnswerTimeout } == true
                let ends = isLate || found?.isSubset(of: .readable) == false
                switch ends || found != nil ? state.takeAnswer(of: connection, isLastChance: ends) : nil {
                case nil: break
                case .end: isUrgent = true
                case .value(let outcome, _):
                    outcomes.append(outcome)
                    let task = state.entries[outcome.head.attempt.task.sequence]
                    if !connection.isAllowed || task?.isOfPool != true || task?.isArgument == true {
                        isUrgent = true
                    }
                }
                if ends { state.direct.close(connection) }
                if connection.reader == .nobody { state.direct.setReader(.loop, of: connection) }
                if connection.call != nil { isBusy = true }
            }
            state.direct.isTicking = isBusy
            guard isBusy else { return .distantFuture }
            if now >= state.direct.reportAt {
                let isLoop = exchange(&state.direct.unreported, with: 0) >= Limits.directLoopCallsMin
                state.direct.reportAt =
                    now + (isLoop ? Limits.directLoopReportDelay : Limits.directReportDelay)
            }
            return state.direct.reportAt
        }
        for outcome in outcomes { _ = finish(outcome) }
        return (due, isUrgent || due == .distantFuture)
    }
}
