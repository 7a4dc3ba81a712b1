package import MetricStore
package import SchedulerServer
package import ServiceLifecycle
package import WorkerServer
package import ZeroMQ

/// What a program adds to scheduler, worker, broker and cache.
///
/// Such parts need libcrypto, or gRPC and NIO, which take as long to compile as all the rest. They are
/// passed to this module, so that a program without them does not depend on these libraries.
package protocol ClusterParts {
    /// The most workers that a part starts in place of the process's own worker; nil if that one runs.
    var scaledWorkersMax: Int? { get }
    /// The absolute path of the journal, if there is one.
    var journalFolder: String? { get }

    /// What is set here wins over environment variables.
    func apply(to configuration: inout SchedulerConfiguration)
    /// Creates the scheduler, and what stands beside it.
    func group(for plan: SchedulerPlan) throws -> any SchedulerGroup
}

/// What a scheduler is created from. Broker, cache and users' metrics are already in its configuration.
package struct SchedulerPlan {
    package let configuration: SchedulerConfiguration
    package let directory: String
    package let context: Context
    package let metrics: MetricsRegistry
    package let isEmbedded: Bool
    /// Of the worker in the same process, if there is one.
    package let worker: WorkerConfiguration?
}

/// A scheduler, and the services that stand beside it.
package protocol SchedulerGroup: Sendable {
    var scheduler: SchedulerService { get }
    /// They are stopped in reverse order.
    var services: [ServiceGroupConfiguration.ServiceConfiguration] { get }

    /// Waits until all of them serve.
    func readyLine(slots: Int?) async throws -> ReadyLine
}
