package import TaskModel

/// The workloads that a run can have, in the order in which they settle after the faults of a wave.
package enum WorkloadName: String, CaseIterable, Sendable {
    case services, actors, failover, objects, tasks

    func make(in world: World) -> Workload {
        switch self {
        case .services: ServicesWorkload(world)
        case .actors: ActorWorkload(world)
        case .failover: FailoverWorkload(world)
        case .objects: ObjectWorkload(world)
        case .tasks: TaskWorkload(world)
        }
    }
}

/// The parameters of a run.
package struct SimulationOptions: Sendable {
    package var seed: UInt64
    /// The number of workers. Up to 8, this is a maximum, and the seed determines the number.
    package var nodes: Int
    package var faults: FaultLevel
    package var workloads: Set<WorkloadName>
    /// The number of events before all faults are removed, if the only workload is that of tasks.
    package var steps: Int

    package init(
        seed: UInt64, nodes: Int = 5, faults: FaultLevel = .heavy, workloads: Set<WorkloadName> = [.tasks],
        steps: Int? = nil
    ) {
        self.workloads = workloads
        self.seed = seed
        self.nodes = nodes
        self.faults = faults
        self.steps = steps ?? max(1_500, nodes * 100)
    }
}

/// A guarantee that was violated.
package struct Violation: Sendable {
    package let promise: String
    package let task: TaskID?
}

/// The result of a run.
package struct SimulationResult: Sendable {
    package let options: SimulationOptions
    package let violation: Violation?
    package let traceHash: UInt64
    package let steps: Int
    package let tasks: Int
    /// The duration of the simulated run, in seconds.
    package let virtualSeconds: Int
    package let coverage: Coverage
    /// Describes the configuration of the seed.
    package let setting: String
}

/// Runs production schedulers and workers in a simulated world. Equal options give equal runs.
package enum Simulator {
    package static func run(_ options: SimulationOptions) -> SimulationResult {
        let world = World(options, trace: .off)
        world.play()
        return result(of: world)
    }

    /// Repeats a run and describes everything that happened, or only the history of one task.
    package static func story(_ options: SimulationOptions, of task: TaskID?) -> [String] {
        let world = World(options, trace: task.map { .task($0) } ?? .everything)
        world.play()
        return world.lines
    }

    private static func result(of world: World) -> SimulationResult {
        SimulationResult(
            options: world.options, violation: world.violation, traceHash: world.hash.value,
            steps: world.steps, tasks: world.taskCount,
            virtualSeconds: Int(world.now.nanoseconds / 1_000_000_000), coverage: world.coverage,
            setting: world.summary)
    }
}
