extension Limits {
    /// The guests that one executor runs at once. Beyond it, a process runs out of descriptors or memory.
    package static let concurrencyMax: UInt32 = 65_536
    /// The calls that an actor's worker holds beside the running ones, so that short ones need no round trip.
    package static let actorCallsAhead: UInt32 = 512
    /// How long a call may wait for an actor that waits for it, before it is refused.
    package static let actorCycleGrace = Interval.milliseconds(500)
    /// How long a host takes new guests while other tasks wait for its slot.
    package static let hostTurn = Interval.seconds(5)
    /// The hosts of one group that wait for slots at once. Further ones follow as these are placed.
    package static let queuedHostsMax = 64
    /// How often a worker looks through the guests of a host for timers that have run out.
    package static let guestTimerInterval = Interval.milliseconds(10)
}
