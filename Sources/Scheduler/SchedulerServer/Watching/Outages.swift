// What the scheduler does while its network is in doubt. The acceptor decides that; see `OutageWatch`.

import Logging
import SchedulerCore
import SessionTransport
import StateStore
import TaskModel

struct Outages {
    private var overdue: Set<TransportHandle> = []
    /// The process tokens of the workers that this scheduler had before it lost its lease.
    private var awaited: Set<UInt64> = []

    /// Gives spared workers no new tasks, and tells the store who is heard. Call it after a turn's input.
    static func follow(in loop: inout SchedulerLoop) {
        if loop.state.isDurable {
            let (near, far) = (loop.acceptor.reception.nearAt, loop.acceptor.reception.farAt)
            loop.state.store.note(Audience(nearAt: near, farAt: far, asOf: loop.now))
        }
        if loop.watch.outages.overdue.isEmpty, loop.acceptor.reception.overdue.isEmpty { return }
        let (before, overdue) = (loop.watch.outages.overdue, loop.acceptor.reception.overdue)
        guard loop.isLeader, overdue != before else { return }
        loop.watch.outages.overdue = overdue
        if before.isEmpty {
            loop.logger.warning(
                "the network may be down: silent peers keep what they hold, for up to --outage-max")
        } else if overdue.isEmpty {
            loop.logger.notice("no peer is kept beyond its lease any more")
        }
        for transport in overdue.symmetricDifference(before) {
            guard case .worker(let worker) = loop.peers[transport] else { continue }
            WorkerWatch.set(.silent, to: overdue.contains(transport), of: worker, in: &loop)
        }
    }

    /// A scheduler that follows itself as leader may have been cut off, so it waits longer for its workers.
    static func awaitFormerWorkers(in loop: inout SchedulerLoop) {
        let former = loop.acceptor.reception.former
        let awaited = former.workers.intersection(loop.returning.awaitedWorkers)
        guard former.epoch >= loop.leadership.previousEpoch, !awaited.isEmpty,
            former.until > loop.returning.workersDue
        else { return }
        loop.watch.outages.awaited = awaited
        loop.returning.workersDue = former.until
    }

    static func noteReturn(of token: UInt64, in loop: inout SchedulerLoop) {
        guard loop.watch.outages.awaited.remove(token) != nil else { return }
        let time =
            loop.watch.outages.awaited.isEmpty ? loop.configuration.workerLease : loop.acceptor.returnTime
        loop.returning.workersDue = min(loop.now + time, loop.acceptor.reception.former.until)
    }
}
