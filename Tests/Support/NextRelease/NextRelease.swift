// Stands in for the next release in the tests of upgrades. It has the scheduler and the worker of this
// release, and a journal that differs in all the ways that a release may differ without a new major version.
//
//     NextRelease scheduler --directory DIR --state DIR
//     NextRelease worker --connect ADDRESSES --slots N --python PATH --label KEY=VALUE
//     NextRelease version

import Logging
import Posix
import SchedulerServer
import ServiceLifecycle
import StateStore
import TaskModel
import UnixSignals
import WorkerServer
import ZeroMQ

@main
enum NextRelease {
    /// The release after this one: 0.2.0 after 0.1.3.
    static let version: String = {
        let numbers = ProductVersion.text.split(separator: ".").compactMap { Int($0) }
        return "\(numbers[0]).\(numbers[1] + 1).0"
    }()

    static func main() async throws {
        let service: any Service
        switch CommandLine.arguments.dropFirst().first {
        case "scheduler": service = try scheduler()
        case "worker": service = try worker()
        case "version": return print("isthmus \(version)")
        default: fatalError("give scheduler, worker or version")
        }
        let group = ServiceGroup(
            services: [service], gracefulShutdownSignals: [.sigterm], logger: Logger(label: "isthmus"))
        try await group.run()
    }

    private static func option(_ name: String) -> String {
        guard let value = CommandLine.arguments.drop(while: { $0 != name }).dropFirst().first else {
            fatalError("give \(name)")
        }
        return value
    }

    private static func scheduler() throws -> SchedulerService {
        let (directory, state) = (option("--directory"), option("--state"))
        try makePrivateDirectory(directory)
        let configuration = SchedulerConfiguration(
            name: version, addresses: ["ipc://\(directory)/scheduler.ipc"])
        return SchedulerService(
            configuration: configuration, context: Context(), logger: Logger(label: "scheduler"),
            openStore: { try NextJournal(directory: state) })
    }

    private static func worker() throws -> WorkerService {
        let place = try WorkerService.locateInstallation()
        var configuration = WorkerConfiguration(
            scheduler: option("--connect"), slots: Int(option("--slots")) ?? 1, python: option("--python"),
            executor: place.executor, bridge: place.bridge)
        let label = option("--label").split(separator: "=").map(String.init)
        configuration.name = version
        configuration.labels = [label[0]: label[1]]
        return WorkerService(configuration: configuration, context: nil, logger: Logger(label: "worker"))
    }
}
