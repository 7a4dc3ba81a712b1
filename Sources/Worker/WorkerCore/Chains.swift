// Chains: an executor passes the value of an attempt directly to the attempt that follows it.
//
// A follower can only run in the executor of its predecessor. It waits until the predecessor is in a
// pipeline, and is then sent to the same one at once, even if that is full, because no other slot could run
// it. If the predecessor is already gone, or the executor has no value to pass on, the follower is returned.
// By then the scheduler has the value, or knows why there is none.

import TaskModel

extension WorkerStateMachine {
    /// Sends followers after their predecessors. They are stored in the order of arrival, so a single pass
    /// sends a whole chain.
    mutating func sendFollowers(now: Instant, into actions: inout [Action]) {
        var index = followers.head
        while index != .none {
            let next = attempts[index].next
            sendFollower(index, now: now, into: &actions)
            index = next
        }
    }

    private mutating func sendFollower(_ index: AttemptRow, now: Instant, into actions: inout [Action]) {
        guard let handle = attempts[index].predecessor, let predecessor = attempts.index(handle) else {
            attempts.unlink(index, from: &followers)
            returnUnstarted(index, into: &actions)
            return
        }
        switch attempts[predecessor].phase {
        case .queued, .following:
            return
        case .running(let number, _), .sent(let number):
            let executor = slots[Int(number)].executor
            attempts.unlink(index, from: &followers)
            // Its predecessor is leaving, so it would wait behind a blocked attempt that may need it.
            let isLeftBehind = slots[Int(number)].isAside && attempts[predecessor].request != .none
            guard !isLeftBehind, attempts[predecessor].kind == attempts[index].kind, let executor,
                executors[executor.int].isReady, suits(executor, index)
            else {
                returnUnstarted(index, into: &actions)
                return
            }
            attempts[predecessor].isFollowed = true
            enterPipeline(index, of: Int(number), now: now, into: &actions)
        case .stopping, .killed, .free, .guest:
            attempts.unlink(index, from: &followers)
            returnUnstarted(index, into: &actions)
        }
    }
}

extension Attempt {
    /// Whether it depends on the attempts before or after it, so that it cannot be moved to another slot
    /// alone.
    var isChained: Bool { predecessor != nil || isFollowed }
}
