// What the scaler is told, and what it asks for. Pools are named by their positions in the settings.

package import TaskModel

/// All of it is part of a node's name, so a new leader needs only the provider's list.
package struct NodeID: Hashable, Sendable {
    package let pool: Int
    /// Below the pool's maximum, and not shared with another node. It can stand for a host.
    package let place: Int
    package let serial: UInt32

    package init(pool: Int, place: Int, serial: UInt32) {
        (self.pool, self.place, self.serial) = (pool, place, serial)
    }
}

/// The unfinished tasks of one requirement that could run now.
package struct TaskDemand: Sendable {
    /// Completes "a worker with …".
    package var name: String
    /// For each pool, how many of the tasks a node runs at once.
    package var tasksPerNode: [Int]
    package var waiting = 0.0
    package var running = 0.0
    /// Whether some wait for other tasks. They take no slot, but those that they submit will.
    package var hasBlocked = false
    /// Nil until one has ended.
    package var runTime: Double?
    /// How many of them the workers outside the pools can run at once.
    package var servedElsewhere = 0.0

    package init(name: String, tasksPerNode: [Int]) { (self.name, self.tasksPerNode) = (name, tasksPerNode) }
}

/// A connected worker of a pool.
package struct NodeWorker: Sendable {
    package let node: NodeID
    package let session: SessionID
    package var tasks = 0
    /// Whether one of its tasks ends by itself, unlike an actor.
    package var hasFiniteTask = false
    package var isDraining = false
    /// Whether the action `pause` holds.
    package var isPaused = false
    /// Whether its pool must keep a node, whatever the demand.
    package var keepsPool = false
    /// Whether it has work that never ends and cannot be moved, so that it must not be drained.
    package var isPinned = false
    /// From 0 to 1.
    package var cpuShare = 0.0
    package var memoryShare = 0.0

    package init(node: NodeID, session: SessionID) { (self.node, self.session) = (node, session) }
}

package enum ScalingEvent: Sendable {
    /// The scheduler's present state.
    case observed([TaskDemand], [NodeWorker])
    /// All nodes that the provider had at some time after `askedAt`.
    case listed(pool: Int, [NodeID], askedAt: Instant)
    case listFailed(pool: Int, why: String)
    case startReturned(NodeID, failure: String?)
    case stopReturned(NodeID, failure: String?)
}

package enum ScalingAction: Hashable, Sendable {
    /// Ask the provider for the node, and answer with `startReturned`.
    case start(NodeID)
    /// Let the worker finish its tasks and hand over its values, without a time limit.
    case drain(SessionID)
    /// Give the worker no further task. Unlike a drain, this can be undone by `resume`.
    case pause(SessionID)
    case resume(SessionID)
    /// Give the node back, and answer with `stopReturned`. It may not exist.
    case stop(NodeID)
    /// Tell the operator.
    case report(Decision)
}

package struct Decision: Hashable, Sendable {
    package enum Kind: String, Sendable {
        case start, drain, recall, stop, adopt, failure
        case wouldStart = "would start"
        case wouldDrain = "would drain"
    }

    package let pool: Int
    package let kind: Kind
    package var count = 1
    package var node: NodeID?
    package let reason: String
}
