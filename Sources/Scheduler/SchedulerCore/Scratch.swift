// Temporary data of the scheduler's calls. It is only kept to reuse its memory.

import TaskModel

struct Scratch {
    /// Tasks that have ended, but whose consumers have not been notified yet; empty between calls.
    var unannounced: [TaskRow] = []

    // MARK: Within `decide`

    /// When the current `decide` began.
    var now = Instant.origin
    /// The queues of the current level from which tasks may still be placed.
    var candidates = MinHeap<QueueEntry>()
    /// Lanes whose first task has aged.
    var aged: [LaneRow] = []
    /// The requirements of tasks that are waiting for a free slot.
    var heldUp: [RequirementID] = []

    // MARK: Within one choice of a worker

    var inputs = TaskInputs()
    /// The values that an attempt needs.
    var supplied: [TaskHandle] = []
}
