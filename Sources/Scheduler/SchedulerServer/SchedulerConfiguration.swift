package import ObjectStore
package import SchedulerCore
package import Services
package import TaskModel
import Wire

/// The settings of a scheduler.
package struct SchedulerConfiguration: Sendable {
    /// Shown in listings and logs.
    package var name: String
    /// The addresses to bind, for example `ipc:///run/user/1000/isthmus/default/scheduler.ipc`,
    /// `tcp://0.0.0.0:7077`, `inproc://scheduler`.
    package var addresses: [String]
    /// The folder that `isthmus keys` has created. Required for tcp addresses.
    package var keysDirectory: String?
    /// Whether changes of its allow-list count while the scheduler runs.
    package var watchesKeys = true
    /// Whether its socket file stays, so that new clients wait for the next scheduler as they do after a
    /// crash. Only another process can then listen there.
    package var leavesSocket = false
    /// Whether the cluster ends with the program that has started it. The next one has another address, so
    /// no client returns to it.
    package var isEmbedded = false
    /// Whether a value that is computed again has to equal the lost one. Simulated values name their attempt.
    package var comparesValues = false
    /// Whether a session is stored although its tasks are not meant to outlive its client.
    package var storesPlainSessions = true
    /// Whether it has a worker in its process, and expects none from other machines.
    package var hasOnlyOwnWorker = false
    /// See `ServiceHost.mayRunAtOnce`. `StateLog` then also delays the entries for which nothing waits.
    package var mayRunAtOnce = false
    /// Whether no job starts before `SchedulerControl.releaseJobs`.
    package var holdsJobs = false
    /// Whether jobs, schedules, messages and batches are refused, because a restart would lose them.
    package var lacksState = false
    /// Whether running tasks may be clients with the key of their worker.
    package var givesTasksAccess = true
    /// Maximum number of unfinished tasks, and of their payload bytes, per client.
    package var sessionTasks: Int
    package var sessionBytes: Int
    /// How long a graceful stop waits for accepted tasks to end.
    package var stopTimeout: Interval
    /// How long a peer may be silent before its session ends, and how often each side sends a heartbeat. A
    /// client may ask for another lease, up to `clientLeaseMax`.
    package var clientLease = Limits.clientLease
    package var clientLeaseMax = Limits.clientLeaseMax
    package var workerLease = Limits.workerLease
    package var heartbeat = Limits.heartbeatInterval
    /// The longest silence that is put down to an outage of the network; nil for the default.
    package var outageMax: Interval?
    /// How many functions are removed before the number of the first one is used again.
    package var functionsRemovedMin = Limits.endedTasksKeptMax
    /// So many refinements and labels stay although nothing uses them. A removal looks at all tasks.
    package var requirementsKeptMin = 256
    /// How the core places tasks. `keepsFacts` is set by the server.
    package var core = SchedulerSettings()
    /// The scheduler's own object store.
    package var objects = StoreSettings.unbounded
    /// What the workers that are expected to join will offer.
    package var expected: [ExpectedOffer] = []
    /// The names of backends that are expected to join. Tasks that ask for one of them wait for it, for up to
    /// `Limits.backendStartMax`.
    package var expectedBackends: Set<String> = []
    /// For each engine that hosts workers, what starts its driver worker. It must return at once.
    package var driverHosts: [String: @Sendable () -> Void] = [:]
    /// How long the results of batches are kept after they were fetched. If it is zero, the session of a lost
    /// client without a name is not kept at all.
    package var resultsRetention = Limits.resultsRetention
    /// The size of the results of all batches, from which on fetched ones are dropped early.
    package var resultsBytesMax = Limits.resultsBytesMax
    /// Makes the services that stand beside the scheduler, and bounds what they keep together.
    package var services: @Sendable () -> [any HostedService] = { [] }
    package var serviceBytesMax = Limits.serviceBytesMax
    /// How long results are kept that nobody fetches; nil for ever.
    package var resultsExpiry: Interval? = Limits.resultsExpiry
    /// The number of sessions that batches keep without their clients; nil for the default.
    package var askedLeftSessionsMax: Int?
    /// The bound of `TaskLedger.swift`; nil for one that follows from the other sizes.
    package var askedKeptBytesMax: Int?
    /// Whether entries of the state that cannot be read are skipped.
    package var repairsState = false
    /// Whether the news of tasks are kept for a monitor before it first asks for them.
    package var isWatched = false
    /// Gets the reports of users' metrics that workers pass on. It must return at once.
    package var takeMetrics: @Sendable ([UInt8]) -> Void = { _ in }
    /// See `Limits.storePatience`; nil for ever. It is set by the service.
    var storePatience: Interval?
    package var commitBytes = Limits.commitBytes
    /// The time since 1970 at which the monotonic clock was 0. It is set by the service.
    package var clockOrigin = Interval.zero
    /// The time since 1970, for schedules and delays. Without it, the time follows from `clockOrigin`.
    package var wallClock: (@Sendable () -> Interval)?

    package init(
        name: String, addresses: [String], keysDirectory: String? = nil,
        sessionTasks: Int = Limits.sessionTasksMax, sessionBytes: Int = Limits.sessionPayloadBytesMax,
        stopTimeout: Interval = .seconds(10)
    ) {
        self.name = name
        self.addresses = addresses
        self.keysDirectory = keysDirectory
        self.sessionTasks = sessionTasks
        self.sessionBytes = sessionBytes
        self.stopTimeout = stopTimeout
    }
}

extension SchedulerConfiguration {
    /// See `SchedulerSettings`.
    package var unservableGrace: Interval? {
        get { core.unservableGrace }
        set { core.unservableGrace = newValue }
    }

    /// The names of the placement strategies.
    package static var placements: [String] { PlacementStrategy.allCases.map(\.rawValue) }

    /// Sets the placement strategy by its name. An unknown name is ignored.
    package mutating func place(by name: String) {
        core.strategy = PlacementStrategy(rawValue: name) ?? core.strategy
    }
}

extension SchedulerConfiguration {
    /// Sets the lease of workers, and shortens the heartbeat interval if needed, so that a lease lasts for
    /// at least five heartbeats.
    package mutating func lease(workers lease: Interval) {
        workerLease = lease
        heartbeat = min(heartbeat, Interval(nanoseconds: lease.nanoseconds / 5))
    }
}

/// What an expected worker will offer, as announced by the operator.
package struct ExpectedOffer: Hashable, Sendable {
    /// Memory in bytes, everything else in thousandths.
    package var resources: [String: UInt64]
    /// Labels of the form `key=value`.
    package var labels: [String]
    /// See `ExpectedWorker`. It is one of the labels.
    package var poolLabel: String?

    package init(resources: [String: UInt64], labels: [String]) {
        self.resources = resources
        self.labels = labels
    }
}
