// The scheduler crashes in a turn in which it has recorded something, and another one goes on from the store.
//
// The sessions of workers are unknown to it, so the workers start new ones, and earlier runs are never
// reported. A client returns with the id of its session. The incarnation in its welcome shows that the
// session is the same. The client then repeats what the store may lack, and requests the outcomes that
// have not arrived.

import SchedulerCore
import SchedulerServer
import StateStore
import TaskModel

extension SchedulerNode {
    /// A client returns with this session after a restart.
    func returns(_ session: SessionID) { peers[session]?.frames.startAgain() }

    func restart() {
        let longest: Interval = world.random.element(of: [.milliseconds(5), .milliseconds(500), .seconds(5)])
        let back = world.now + world.random.interval(.milliseconds(1), longest)
        store.lose(&world.random)
        world.note(nil) { "the scheduler crashes; the store has \(store.lastNumber) records" }
        for session in peers.keys.sorted(by: { $0.rawValue < $1.rawValue }) {
            peers[session]?.begun = 0
            guard let worker = world.auditor.worker(session), !worker.isGone else { continue }
            world.auditor.left(session, hasDied: false, isGoodbye: false)
            worker.orphan()
        }
        world.auditor.restarted(from: store.facts)
        checkReplay()
        for index in 1...(world.workers.count + world.clients.count) {
            world.network.refuse(index, until: back)
        }
        inbox.removeAll()
        workersToDrain.removeAll()
        countUnfinished()
        ends = [UInt64](repeating: 0, count: ends.count)
        acceptor = Self.acceptor(world.setting, channel)
        loop = Self.loop(world.setting, acceptor, store)
        loop.observer = self
        restored = Set(unfinished.keys)
        pause(until: back)
        wake()
    }

    private func countUnfinished() {
        unfinished.removeAll()
        for fact in store.facts {
            switch fact {
            case .sessionOpened(let session, _, _): unfinished[session] = 0
            case .sessionClosed(let session): unfinished[session] = nil
            case .submitted(let submission): unfinished[submission.task.session]? += 1
            case .ended(let end): unfinished[end.task.session]? -= 1
            case .dispatched, .cancelled, .released, .restarted, .mayHaveRun, .suspended: break
            }
        }
    }
}
