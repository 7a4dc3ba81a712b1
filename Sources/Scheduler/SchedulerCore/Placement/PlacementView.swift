// What a placement strategy can see.
//
// Strategies are functions of this view. They choose a worker but change nothing. `Scheduler.chooseWorker`
// records the consequences of a choice (turns, reservations, bytes that are being sent).

import TaskModel

protocol PlacementView: ~Copyable {
    /// The tasks, and the tasks whose values they need.
    var tasks: TaskTable { get }
    var edges: EdgeTable { get }
    /// The attempts that each worker holds.
    var workers: WorkerTable { get }
    /// The workers that have room, by requirement.
    var placement: Placement { get }
    /// What requirements ask for.
    var demands: Demands { get }
    /// The expected run times of functions.
    var estimates: Estimates { get }
    /// The workers that hold each value.
    var heldValues: HeldValues { get }
    var strategy: PlacementStrategy { get }
    /// When the current turn began.
    var now: Instant { get }
    /// When all values that are being sent will probably have left the scheduler.
    var sendingUntil: Instant { get }
}

extension Scheduler: PlacementView {
    var strategy: PlacementStrategy { settings.strategy }
    var now: Instant { scratch.now }
}
