import TaskModel

/// The common part of schedulers, workers and clients: a loop that runs when something arrives or a timer
/// expires, a clock, and pauses and slowness as faults.
class Node {
    unowned let world: World
    let name: String
    var clock: Clock
    /// When the last complete turn took place, in true time.
    private(set) var turnBefore = Instant.origin
    private(set) var turns = 0
    private(set) var pausedUntil = Instant.origin
    /// How many times slower than normal the node is.
    var slowness: Int64 = 1
    /// The time from an arrival to the turn that handles it, and the most that chance adds.
    var reaction = Interval.microseconds(30)
    var jitter = Interval.zero
    /// How many turns in a row have asked for the next one at once, although nothing has arrived.
    private(set) var turnsWithoutSleep = 0
    private var plannedTurn = Instant.distantFuture

    init(_ name: String, world: World) {
        self.name = name
        self.world = world
        clock = Clock(offset: world.random.interval(.seconds(1_000), .seconds(2_000)))
        guard world.faults.everHad(.clockSkew) else { return }
        world.coverage.count(.clockSkew)
        clock.drift = Int64(world.random.number(-50_000...50_000))
    }

    final var localNow: Instant { clock.reading(at: world.now) }

    /// Plans a turn, because something is waiting for the loop.
    final func wake() {
        turnsWithoutSleep = 0
        turn(by: world.now + reaction * slowness + world.upTo(jitter))
    }

    /// Runs one turn. Returns when the next one is due, by the node's clock.
    func takeTurn() -> Instant { preconditionFailure("a node has a loop") }

    private func turn(by instant: Instant) {
        let due = max(instant, pausedUntil)
        guard due < plannedTurn else { return }
        plannedTurn = due
        world.plan(at: due) { [self] in
            guard plannedTurn == due else { return }
            plannedTurn = .distantFuture
            guard pausedUntil <= due else { return turn(by: pausedUntil) }
            let next = takeTurn()
            turnBefore = due
            turns += 1
            turnsWithoutSleep = next <= localNow ? turnsWithoutSleep + 1 : 0
            if next <= localNow {
                turn(by: due + .microseconds(30) * slowness)
            } else if next < localNow + ClusterSetting.never.atLeast.atLeast {
                turn(by: clock.instant(of: next))
            }
        }
    }

    func pause(for time: Interval) {
        world.note("\(name) stands still for \(time.inMilliseconds) ms")
        pausedUntil = max(pausedUntil, world.now + time)
    }

    /// Removes the faults of this node.
    func heal() {
        slowness = 1
        guard pausedUntil > world.now else { return }
        pausedUntil = world.now
        wake()
    }
}
