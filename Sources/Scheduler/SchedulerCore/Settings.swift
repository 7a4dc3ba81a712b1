package import TaskModel

/// What a scheduler is told at its start, and what stays the same.
package struct SchedulerSettings: Sendable {
    /// Whether the store can return what was written to it. If not, only those records are written that
    /// other actions wait for.
    package var keepsFacts = false
    package var strategy = PlacementStrategy.combined
    /// How long a ready task may wait if no connected or expected worker can run it. After that it is
    /// refused. Zero: it is refused when it is submitted. Nil: it waits forever.
    package var unservableGrace: Interval? = Limits.unservableGrace
    /// How much longer that is for tasks of an earlier scheduler: enough to start all machines again.
    package var restoredGrace = Interval.seconds(3_600)
    /// How many edges and tasks of closed sessions are dropped per turn.
    package var dropsPerTurnMax = Limits.dropsPerTurnMax
    /// How many bytes of values can be sent to one worker and kept there. Its other half is for the values
    /// that it produces.
    package var sentValueBytesMax = Limits.heldValuesBytesMax / 2
    /// How many bytes may be kept to compute stored values again.
    package var lineageBytesMax = Limits.lineageBytesMax
    package var smallLineagesBytesMax = Limits.smallLineagesBytesMax
    /// The longest chain of tasks that runs again for one value.
    package var lineageDepthMax = Limits.lineageDepthMax

    package init() {}
}
