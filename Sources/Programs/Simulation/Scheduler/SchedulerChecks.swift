// Checks the state of a scheduler, whatever the workloads are.

import ObjectStore
import SchedulerCore
import SchedulerServer
import SessionTransport
import TaskModel

extension SchedulerNode {
    func checkInvariants() {
        // A large state is read over several turns, and its tasks are not queued before the end.
        guard term.loop.isLeader else { return }
        if let broken = term.loop.core.checkInvariants() {
            world.complain("the scheduler core's invariants: \(broken)", nil)
        }
        term.acceptor.checkInvariants()
    }

    /// The snapshot of a standby that has read these commits.
    func replay(_ commits: [[UInt8]]) throws(TransportError) -> [[UInt8]] {
        try FinishedStore.replay(
            commits, configuration, makeAcceptor(isConnected: false),
            objects: (store?.local.settings ?? world.setting.plainStores).map(world.plainStore), now: localNow
        )
    }

    /// A new scheduler that reads the store must get the state that the store describes, and the leader has.
    func checkReplay() {
        let commits = lease == nil ? world.journal.state : world.redis.state
        guard world.setting.durability != .none, StoredState.isSmall(commits) else { return }
        world.attempt {
            let replayed = try replay(commits)
            let lacking = StoredState(replayed).difference(from: StoredState(commits)) {
                world.task($0).map { $0.isIdempotent && $0.mayLackDispatch } ?? false
            }
            if let difference = lacking {
                world.complain("a standby \(difference.what)", difference.task)
            }
            guard let lease, lease.isSettled, lease.epoch == world.redis.epoch, term.loop.isLeader,
                store == nil, !term.loop.hasDelayedEntries
            else { return }
            world.count(failover: .replayCompared)
            let difference = StoredEntry.difference(live: term.loop.snapshot(), replayed: replayed) {
                world.task($0)?.isIdempotent == false
            }
            world.expect(difference == nil, "the replay differs from the leader: \(difference ?? "")")
        }
    }

    /// Describes what is left in the tables although they should be empty; nil if they are.
    func leftovers(isClosing: Bool) -> String? {
        let (status, objects) = (term.loop.core.status(), term.loop.objectCounts)
        let stored = term.loop.core.storedValueCounts
        var counts: [(count: Int, what: String)] = [
            (status.waiting + status.delayed, "waiting tasks"), (status.ready, "ready tasks"),
            (status.held, "tasks on workers"), (status.kept, "ended tasks"),
            (term.loop.tasksKept, "payloads"), (term.loop.argumentBytes, "bytes of arguments"),
            (term.loop.resultBytes, "bytes of results"),
            (Int(term.loop.core.heldValueCounts.values), "held values"), (stored.count, "stored values"),
            (stored.lineageBytes, "bytes of lineage"),
            (objects.objects, "objects"), (objects.tasks, "tasks with objects"),
            (objects.lastingPutBytes, "bytes that were put"),
        ]
        if isClosing {
            counts += [
                (status.sessions, "sessions"), (term.loop.core.indexPages, "pages of sequences"),
                (status.workers - world.workers.count(where: \.isRunning), "workers too many"),
            ]
        }
        return counts.first { $0.count != 0 }.map { "the scheduler still has \($0.count) \($0.what)" }
            ?? store?.leftovers
    }
}
