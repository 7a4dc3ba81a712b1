// The limits that are checked in contests, and how they follow from docs/internals/scheduling.md.

import TaskModel

enum ContestBounds {
    /// Time for messages and for the turns of loops.
    private static let slack = Interval.milliseconds(10)

    /// The time in which a virtual executor ends and another one starts; see `VirtualExecutor`.
    static let processChange = Interval.milliseconds(100)

    /// How long a task keeps its slot: its run, both ways through the executor's socket, and the time until
    /// its worker reacts to its end.
    static func occupation(running: Interval, _ setting: Setting) -> Interval {
        running + setting.socketDelay * 2 + setting.workerReaction
    }

    /// How long the tasks run that a worker holds per slot: the running task, and the prefetched work, which
    /// is one task or `prefetchTarget` of short ones.
    private static func held(_ longest: Interval) -> Interval { longest * 2 + Limits.prefetchTarget }

    /// The maximum difference between the slot times of two sessions with equal claims. Their passes (see
    /// stride scheduling) differ by at most one charge. The slot time differs from the pass by work that was
    /// charged and has not run, and by work that has run and was not charged. Each of these is limited by
    /// the held work, now and at the start of the comparison. If there are chains, a slot also holds
    /// followers with up to `prefetchTarget` of work.
    static func shares(room: Int, longest: Interval, hasChains: Bool = false) -> Interval {
        let held = held(longest) + (hasChains ? Limits.prefetchTarget : .zero)
        return held * Int64(2 * room) + slack
    }

    /// The maximum time from the arrival of a task to its start, if its session had no other tasks. The task
    /// overtakes prefetched ones, so it only waits for one task to end, and for the work in the socket of
    /// its executor.
    static func newcomer(longest: Interval) -> Interval { longest + Limits.lookaheadTarget + slack }

    /// The same for a task that cannot be prefetched, or does not overtake others. The work that its worker
    /// already holds ends or starts first.
    static func behindOthers(longest: Interval) -> Interval { held(longest) + longest + slack }

    /// The same for a task that needs a whole worker. All held tasks end first, with a turn of the worker
    /// between any two.
    static func largeTask(longest: Interval) -> Interval { behindOthers(longest: longest) + slack }

    /// The same if another session may first catch up on what it could not use.
    static func catchUp(longest: Interval) -> Interval {
        Limits.fairShareLagMax.atMost + longest * 2 + behindOthers(longest: longest)
    }

    /// The maximum waiting time of a task that is less urgent than others by `distance` levels. It gains one
    /// level per `agingInterval`, measured by a clock that deviates by up to 5%. Then it gets the next
    /// placement that is reserved for aged tasks.
    static func aging(distance: Int, longest: Interval) -> Interval {
        let interval = Interval(nanoseconds: Limits.agingInterval.nanoseconds / 94 * 100)
        return interval * Int64(distance) + longest * Int64(Limits.agedPlacementEvery)
            + behindOthers(longest: longest)
    }

    /// The minimum waiting time of such a task.
    static func agingLeast(distance: Int) -> Interval {
        Interval(nanoseconds: Limits.agingInterval.nanoseconds * Int64(distance) / 106 * 100)
    }
}
