package import SessionCore

/// Replaces the sockets of a `Connector` in the simulator, and is told what the core of its session does.
package protocol ConnectorSimulation: AnyObject {
    var policy: SessionPolicy { get }

    /// Opens a connection to the scheduler at this position in the list of addresses.
    func connect(to place: Int) -> any SimulatedConnection
    /// Closes the connection that was opened last.
    func disconnect()

    func absorbs(_ event: SessionEvent)
    func performs(_ action: SessionAction, in session: borrowing Session)
    /// The connector has performed all actions of a turn.
    func flushed(_ session: borrowing Session)
}

package protocol SimulatedConnection: Channel {
    /// Whether the peer knows that the connection has ended, and has read all that arrived before.
    var isOver: Bool { get }
}
