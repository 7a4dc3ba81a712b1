// Decides what becomes of the calls of a task that has not given them a value, and takes calls back from
// actors that do not start them.

package import TaskModel

extension Limits {
    /// A call that has not started after this time and a round trip is probably behind a constructor or
    /// another program's call. A start is reported after 5 ms.
    package static let poolStartTime = Interval.milliseconds(20)
    /// For so long after an actor has started a call promptly, it is expected to do that again.
    fileprivate static let poolPromptTime = Interval.milliseconds(100)
    /// As often as the scheduler repeats a task whose executor has died.
    fileprivate static let poolLossesMax = 2
}

package enum Setback: String, Sendable {
    /// The pool has taken the task back before it began.
    case recalled
    /// The actor had ended before the task began.
    case unserved
    /// The method has raised an exception, or its value cannot be read.
    case raised
    /// The actor has died through no fault of the task: its worker was lost, or somebody has killed it.
    case lost
    case crashed
}

extension CallQueue {
    /// Whether the calls of a flight get another task. Otherwise they fail.
    package func repeats(_ flight: Flight, after setback: Setback) -> Bool {
        let (first, splits) = (flight.calls[0], settings.splitsFailedBatches && flight.calls.count > 1)
        switch setback {
        case .recalled: return true
        case .raised: return splits
        case .unserved:
            // One bad input must not end the whole pool, so no suspect gets its last life.
            let spared = flight.isSuspect && !settings.actorsRestart ? 1 : 0
            let others = members.count {
                $0.id != flight.member && ($0.state == .ready || $0.state == .unready)
            }
            return !first.hasCrashed && others > spared
        case .lost, .crashed:
            return first.isRepeatable && (flight.calls.count > 1 || first.losses < Limits.poolLossesMax)
        }
    }

    /// Lets the wanted calls of a flight go on that has ended. Returns the flights that begin at once.
    package mutating func again(
        _ flight: Flight, after setback: Setback, now: Instant, isWanted: (Int) -> Bool
    ) -> [Flight] {
        var (waiting, made) = ([QueuedCall](), [Flight]())
        let calls = flight.calls.filter { isWanted($0.id) }
        let halves = (first: closedGroup(), second: closedGroup())
        for (place, var call) in calls.enumerated() {
            switch setback {
            case .recalled: break
            case .raised: call.group = 2 * place < calls.count ? halves.first : halves.second
            case .unserved:
                guard flight.isSuspect else { break }
                // It has one more run, alone, in another actor.
                call.group = closedGroup()
                call.losses = Limits.poolLossesMax
            case .lost, .crashed:
                call.losses += 1
                guard setback == .crashed || call.losses > 1 else { break }
                // It stays with its actor, so that it cannot crash the others.
                call.hasCrashed = flight.calls.count == 1
                made.append(assign([call], to: flight.member, now: now, isSuspect: true))
                continue
            }
            waiting.append(call)
        }
        putBack(waiting)
        return made
    }

    // MARK: Taking calls back

    /// A task or a probe has waited so long for this member, with the way there and back.
    package mutating func answered(by member: Int, after delay: Interval, now: Instant) {
        guard delay < Limits.poolStartTime + roundTrip, let place = place(of: member) else { return }
        members[place].promptAt = now
    }

    /// Finds the overdue flights.
    package mutating func look(now: Instant, mayMove: (Flight) -> Bool) {
        overdue = []
        // They would have nowhere to go, and in a backlog there are many to look at.
        if members.allSatisfy({ $0.state == .outside || $0.flights.count > settings.places }) { return }
        let patience = Limits.poolStartTime + roundTrip
        for member in members {
            for flight in member.flights.prefix(.max) where now - flight.sentAt >= patience {
                if !flight.isRecalled, !flight.isSuspect, mayMove(flight) { overdue.append(flight) }
            }
        }
    }

    /// The overdue flights to take back: those of one member for each other one that is free and prompt. It
    /// comes before `dispatch`.
    ///
    /// Several processes may share the members. If calls moved to any member that seems free, they could lose
    /// their places in line again and again.
    package mutating func recall(now: Instant) -> [Flight] {
        var prompt = relief().count { $0.promptAt.map { now - $0 < Limits.poolPromptTime } ?? false }
        var chosen: [Flight] = []
        while prompt > 0, let stuck = overdue.first?.member, let place = place(of: stuck) {
            for var flight in overdue where flight.member == stuck {
                flight.isRecalled = true
                members[place].flights.append(flight, id: flight.id)
                chosen.append(flight)
            }
            overdue.removeAll { $0.member == stuck }
            prompt -= 1
        }
        return chosen
    }

    /// A free member that should prove by a probe that it would start the overdue flights. It comes after
    /// `dispatch`.
    package mutating func memberToProbe() -> Int? { relief().first?.id }

    /// The free members that could take the overdue flights.
    private mutating func relief() -> [Member] {
        if overdue.isEmpty { return [] }
        overdue = overdue.filter { flight in
            place(of: flight.member).flatMap { members[$0].flights[flight.id] } != nil
        }
        let stuck = Set(overdue.map(\.member))
        return stuck.isEmpty ? [] : members.filter { isFree($0) && !stuck.contains($0.id) }
    }
}
