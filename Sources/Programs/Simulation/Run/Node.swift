import TaskModel

/// The common part of the scheduler, workers and clients: a loop that runs when something arrives or a timer
/// expires, a clock, and pauses and slowness as faults.
class Node {
    unowned let world: World
    /// 0 is the scheduler, followed by the workers, and then the clients.
    let index: Int
    var clock = Clock()
    /// When the next turn of the loop begins, in true time.
    private(set) var plannedTurn = Instant.distantFuture
    var pausedUntil = Instant.origin
    /// How many times slower than normal the node is.
    var slowness: Int64 = 1
    /// The time from an arrival to the turn that handles it.
    var reaction = Interval.microseconds(30)

    init(_ index: Int, world: World) {
        self.index = index
        self.world = world
    }

    var localNow: Instant { clock.reading(at: world.now) }

    /// Plans a turn, because something is waiting for the loop.
    func wake() { turn(by: world.now + reaction * slowness) }

    /// Plans a turn for when the node's clock shows this time, unless there is an earlier one.
    func turn(byLocal reading: Instant) {
        if reading == .distantFuture { return }
        turn(by: max(clock.instant(of: reading), world.now))
    }

    private func turn(by instant: Instant) {
        let due = max(instant, pausedUntil)
        guard due < plannedTurn else { return }
        plannedTurn = due
        world.queue.plan(.turn(node: index), at: due)
    }

    /// Returns false if the turn was replaced by another one, or if the node is paused.
    func beginsTurn() -> Bool {
        guard plannedTurn == world.now else { return false }
        plannedTurn = .distantFuture
        guard pausedUntil <= world.now else {
            turn(by: pausedUntil)
            return false
        }
        return true
    }

    func cancelTurn() { plannedTurn = .distantFuture }

    func pause(until instant: Instant) {
        pausedUntil = max(pausedUntil, instant)
        if plannedTurn < pausedUntil {
            plannedTurn = .distantFuture
            turn(by: pausedUntil)
        }
    }

    func resume() {
        pausedUntil = .origin
        wake()
    }

    func takeTurn() { preconditionFailure("a node has a loop") }
}

/// One process of a node.
struct NodeProcess: Hashable, BitwiseCopyable {
    let node: Int
    let generation: Int
}
