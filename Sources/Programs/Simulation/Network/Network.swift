import TaskModel

/// The connections between the scheduler and its peers, and all faults that affect frames.
final class Network {
    struct Connection {
        let node: Int
        /// False after the peer has closed the connection, or a fault has interrupted it.
        var isOpen = true
        /// The last arrival in each direction. A connection preserves the order of frames, unless a fault
        /// reorders them.
        var lastToScheduler = Instant.origin
        var lastToPeer = Instant.origin
    }

    private unowned let world: World
    private(set) var connections: [Connection] = []
    /// Until when frames from a node to the scheduler are lost, and until when those in the other direction
    /// are.
    private var blockedToScheduler: [Instant]
    private var blockedToPeer: [Instant]
    /// Until when connections of a node are refused.
    private var refusedUntil: [Instant]

    init(world: World, nodes: Int) {
        self.world = world
        blockedToScheduler = [Instant](repeating: .origin, count: nodes)
        blockedToPeer = [Instant](repeating: .origin, count: nodes)
        refusedUntil = blockedToPeer
    }

    func open(by node: Int) -> Int {
        connections.append(Connection(node: node))
        if refusedUntil[node] > world.now { lose(connections.count - 1) }
        return connections.count - 1
    }

    /// Closes a connection and tells the peer immediately.
    private func lose(_ connection: Int) {
        close(connection)
        world.queue.plan(.connectionLost(connection: connection), at: world.now + .microseconds(200))
    }

    func isOpen(_ connection: Int) -> Bool { connections[connection].isOpen }

    func close(_ connection: Int) { connections[connection].isOpen = false }

    // MARK: Faults

    func partition(_ node: Int, toScheduler: Bool, toPeer: Bool, until instant: Instant) {
        if toScheduler { blockedToScheduler[node] = max(blockedToScheduler[node], instant) }
        if toPeer { blockedToPeer[node] = max(blockedToPeer[node], instant) }
    }

    func refuse(_ node: Int, until instant: Instant) {
        refusedUntil[node] = max(refusedUntil[node], instant)
        if let connection = world.connection(of: node) { lose(connection) }
    }

    func heal() {
        for node in blockedToScheduler.indices {
            blockedToScheduler[node] = .origin
            blockedToPeer[node] = .origin
            refusedUntil[node] = .origin
        }
    }

    // MARK: Sending

    /// Returns false if the sender knows that the connection is closed.
    @discardableResult func send(_ frame: Frame, over connection: Int, toScheduler: Bool) -> Bool {
        guard connections[connection].isOpen else {
            // The scheduler reads what the peer wrote last before it notices that the connection is closed.
            return !toScheduler && connections[connection].lastToScheduler + .milliseconds(1) >= world.now
        }
        let node = connections[connection].node
        let blockedUntil = toScheduler ? blockedToScheduler[node] : blockedToPeer[node]
        if blockedUntil > world.now {
            let isOneWay = min(blockedToScheduler[node], blockedToPeer[node]) <= world.now
            world.coverage.count(isOneWay ? .oneWayPartition : .partition)
            return true
        }
        if faultOccurs(.loss) { return true }
        var arrival = world.now + world.random.interval(.microseconds(40), .microseconds(400))
        if faultOccurs(.delay) { arrival = arrival + world.random.interval(.zero, world.faults.delayMax) }
        if faultOccurs(.reordering) {
            arrival = arrival + world.random.interval(.zero, .milliseconds(4))
        } else if toScheduler {
            arrival = max(arrival, connections[connection].lastToScheduler)
            connections[connection].lastToScheduler = arrival
        } else {
            arrival = max(arrival, connections[connection].lastToPeer)
            connections[connection].lastToPeer = arrival
        }
        world.queue.plan(.arrival(frame, connection: connection, toScheduler: toScheduler), at: arrival)
        if !frame.isHandshake, faultOccurs(.duplication) {
            let again = arrival + world.random.interval(.zero, .milliseconds(20))
            world.queue.plan(.arrival(frame, connection: connection, toScheduler: toScheduler), at: again)
        }
        return true
    }

    private func faultOccurs(_ fault: Fault) -> Bool { world.faultOccurs(fault) }
}
