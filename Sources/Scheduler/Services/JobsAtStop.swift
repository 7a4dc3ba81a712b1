/// The unfinished jobs of a scheduler that is about to stop.
package struct JobsAtStop: Sendable {
    /// Those that go on until the scheduler stops.
    package var running = 0
    /// Those that this scheduler will not start.
    package var waiting = 0
    /// The messages that wait for the function of a served queue, or that it has not finished.
    package var messages = 0

    package init() {}
}

/// A service that can let its running jobs finish before the scheduler stops.
package protocol StoppableService: HostedService {
    /// From now on, no further job starts. That is not stored, and the call may be repeated.
    /// - Parameter startsSteps: whether the jobs that have begun still get further steps.
    func prepareToStop(startsSteps: Bool, _ host: ServiceHost) -> JobsAtStop
    /// While jobs are held, none starts. That is not stored either.
    func holdJobs(_ isHeld: Bool)
}

/// A service whose messages are work that the cluster has accepted.
package protocol ServingService: HostedService {
    var servedMessages: Int { get }
}

extension ServiceHost {
    package var servedMessages: Int {
        services.reduce(0) { $0 + (($1 as? any ServingService)?.servedMessages ?? 0) }
    }

    package var stoppable: (any StoppableService)? {
        services.lazy.compactMap { $0 as? any StoppableService }.first
    }
}
