// Checks the state of the scheduler after its turns, and what it tells operators.

import SchedulerCore
import SchedulerServer
import SessionTransport
import TaskModel

extension SchedulerNode {
    func check() {
        // A large state is read over several turns, and its tasks are not queued before the end.
        guard loop.isLeader else { return }
        for (session, count) in unfinished where count > world.sessionTasksMax {
            world.complain(
                "session \(session) has \(count) unfinished tasks, and may have \(world.sessionTasksMax)", nil
            )
        }
        turns += 1
        guard turns % world.checkInterval == 0 else { return }
        if let broken = loop.core.checkInvariants() {
            world.complain("the scheduler core's invariants: \(broken)", nil)
        }
        acceptor.checkInvariants()
    }

    /// Larger states consist of large values, and copying them would take most of the time of a run.
    private static let replayedBytesMax = 1 << 20

    /// A new scheduler that reads the store must get the state that the store describes.
    func checkReplay() {
        guard store.isDurable else { return }
        let commits = store.log.state
        guard commits.reduce(0, { $0 + $1.count }) <= Self.replayedBytesMax else { return }
        do {
            let acceptor = Self.acceptor(world.setting, SimulatedChannel())
            let replayed = try FinishedStore.replay(commits, world.setting.scheduler, acceptor, now: localNow)
            guard let difference = StoredState(replayed).difference(from: StoredState(commits)) else {
                return
            }
            world.complain("a standby \(difference.what)", difference.task)
        } catch {
            world.complain("\(error)", nil)
        }
    }

    /// Whether the scheduler still has this session, and not a later one with the same id.
    func keeps(_ session: SessionID, begun: UInt64) -> Bool {
        peers[session]?.begun == begun
            && (loop.core.session(session) != nil || loop.core.worker(session) != nil)
    }

    /// Describes a counter for operators that is wrong; nil if all are right.
    var miscount: String? {
        let counters = loop.core.status().counters
        for status in OutcomeStatus.allCases {
            let told =
                switch status {
                case .value: counters.succeeded
                case .exception: counters.exceptions
                case .cancelled: counters.cancelled
                case .lost: counters.lost
                case .timedOut: counters.timedOut
                case .refused: counters.refused
                }
            let count = ends[Int(status.rawValue)]
            if told != count { return "\(count) tasks ended as \(status), and operators are told of \(told)" }
        }
        return nil
    }

    /// Describes what is left in the tables although they should be empty; nil if they are.
    func leftovers() -> String? {
        if let left = loop.core.leftovers(isClosing: world.isClosing) { return left }
        if loop.tasksKept > 0 { return "the scheduler still keeps the payloads of \(loop.tasksKept) tasks" }
        let bytes = loop.argumentBytes
        return bytes == 0 ? nil : "the scheduler still counts \(bytes) bytes of arguments"
    }
}

extension Scheduler {
    /// Describes what is left in the core's tables although they should be empty; nil if they are.
    fileprivate func leftovers(isClosing: Bool) -> String? {
        let status = status()
        if status.waiting + status.ready + status.held + status.kept > 0 {
            return "the scheduler still knows \(status.waiting) waiting, \(status.ready) ready, "
                + "\(status.held) held and \(status.kept) kept tasks"
        }
        let values = heldValueCounts.values
        if values > 0 { return "the scheduler still tracks \(values) large values" }
        if status.sessions > 0, isClosing { return "\(status.sessions) client sessions are still open" }
        if indexPages > 0, isClosing { return "\(indexPages) pages of sequences are in use" }
        return nil
    }
}
