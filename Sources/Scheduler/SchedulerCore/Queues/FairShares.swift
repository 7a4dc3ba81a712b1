// Tracks how much worker time each session has used. This determines whose task is next.
//
// It uses stride scheduling (C. Waldspurger and W. Weihl, Stride Scheduling, MIT 1995) with equal tickets.
// Each session has a *pass*: the slot time that it has been given. The session with the lowest pass is
// served, and its pass grows by the expected run time of the task. So sessions share time, however long
// their tasks are. When the attempt ends, the expected run time is replaced by the real one.
//
// An idle session does not accumulate a claim to worker time. When it becomes active, its pass is raised to
// the *virtual time*, which is the pass of the session that was served last. There is also a limit for
// sessions whose tasks only a few workers can run: they lag behind by at most `Limits.fairShareLagMax`.
// Otherwise they could later block other sessions on these workers for as long as they had been unable to
// keep up elsewhere.

import TaskModel

struct FairShares: ~Copyable {
    private struct Share: BitwiseCopyable {
        var pass: Int64 = 0
        /// Time that was charged but not used. Later charges are first deducted from it.
        var credit: Int64 = 0
        /// So many sessions split one share, so the time of each counts so many times.
        var parts: Int64 = 1
    }

    private var shares: [Share] = []
    /// In nanoseconds of slot time, like the passes.
    private var virtualTime: Int64 = 0

    mutating func open(_ session: SessionRow) {
        while shares.count <= Int(session) { shares.append(Share()) }
        shares[Int(session)] = Share(pass: virtualTime)
    }

    mutating func split(_ session: SessionRow, among count: Int) { shares[Int(session)].parts = Int64(count) }

    /// A queue of the session was empty, and now has a ready task.
    mutating func join(_ session: SessionRow) {
        let pass = max(shares[Int(session)].pass, virtualTime)
        let lagMax = Limits.fairShareLagMax.nanoseconds
        shares[Int(session)].pass = pass
        shares[Int(session)].credit = min(shares[Int(session)].credit, pass - virtualTime + lagMax)
    }

    /// The pass of a session. It never decreases while the session is open.
    mutating func pass(_ session: SessionRow) -> Int64 {
        let least = virtualTime - Limits.fairShareLagMax.nanoseconds
        if shares[Int(session)].pass < least { shares[Int(session)].pass = least }
        return shares[Int(session)].pass
    }

    /// Charges a session whose task is placed.
    mutating func charge(_ session: SessionRow, _ expected: Interval) {
        virtualTime = max(virtualTime, shares[Int(session)].pass)
        add(session, expected.nanoseconds)
    }

    /// Replaces the charged run time by the real one.
    mutating func correct(_ session: SessionRow, charged: Interval, ran: Interval) {
        let excess = charged.nanoseconds - ran.nanoseconds
        if excess < 0 { return add(session, -excess) }
        // The credit never exceeds what was charged for the session's current attempts, because later
        // charges are deducted from it.
        shares[Int(session)].credit += excess
    }

    private mutating func add(_ session: SessionRow, _ nanoseconds: Int64) {
        let covered = min(shares[Int(session)].credit, nanoseconds)
        shares[Int(session)].credit -= covered
        shares[Int(session)].pass += (nanoseconds - covered) * shares[Int(session)].parts
    }
}
