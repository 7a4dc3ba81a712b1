import SchedulerCore
import TaskModel
import VirtualCluster

/// The cluster's own workers and other engines, in virtual time. Each backend is one worker on which a
/// function always takes equally long.
struct VirtualBackends: ~Copyable {
    struct Site {
        var slots: Int
        /// The run time of the function.
        var run: Interval
        /// How much longer an attempt takes, because of messages and the engine's own queue.
        var overhead: Interval
    }

    /// What tasks that ask for no engine require, and those that may only run on one of the sites.
    static let any = RequirementID(0)
    private static let onNative = RequirementID(1)

    private var cluster = VirtualCluster()
    private let session: SessionHandle

    /// - Parameter sites: the first one is the cluster's own workers.
    init(_ sites: [Site]) {
        session = cluster.openSession()
        var native = Demand(base: Self.any)
        native.isNative = true
        cluster.refine(Self.onNative, native)
        for (number, site) in sites.enumerated() {
            cluster.openWorker(
                slots: site.slots, provides: [number == 0 ? Self.any : Self.requirement(of: number)],
                backend: UInt8(number), byChoice: number == 0 ? [] : [Self.any])
        }
        change(sites)
    }

    /// The times of the sites change.
    mutating func change(_ sites: [Site]) {
        for (number, site) in sites.enumerated() {
            cluster.workers[number].run = site.run
            cluster.workers[number].delay = site.overhead
        }
    }

    /// What tasks require that may only run on this site.
    static func requirement(of site: Int) -> RequirementID {
        site == 0 ? onNative : RequirementID(UInt32(10 + site))
    }

    /// How many tasks this site has run.
    func share(of site: Int) -> Int { cluster.workers[site].ended }

    /// The number of tasks that no site has got.
    var ready: Int { cluster.ready }

    mutating func submit(_ count: Int, _ requirement: RequirementID = any, options: TaskOptions = .init()) {
        cluster.submit(session, count, run: .zero, needs: requirement, options: options)
    }

    /// Lets this much time pass.
    mutating func advance(by interval: Interval) { cluster.run(for: interval) }

    /// Submits tasks at once, and runs until all have ended. Returns how long that took.
    mutating func run(_ count: Int, _ requirement: RequirementID = any) -> Interval {
        submit(count, requirement)
        return cluster.finish()
    }
}
