// Stands in for the next release in the tests of upgrades. It has the scheduler of this release, and a
// journal that differs in all the ways that a release may differ without a new major version.
//
//     NextRelease --directory DIR --state DIR

import Logging
import Posix
import SchedulerServer
import ServiceLifecycle
import StateStore
import TaskModel
import UnixSignals
import ZeroMQ

@main
enum NextRelease {
    /// The release after this one: 0.2.0 after 0.1.3.
    static let version: String = {
        let numbers = ProductVersion.text.split(separator: ".").compactMap { Int($0) }
        return "\(numbers[0]).\(numbers[1] + 1).0"
    }()

    static func main() async throws {
        let group = ServiceGroup(
            services: [try scheduler()], gracefulShutdownSignals: [.sigterm], logger: Logger(label: "isthmus")
        )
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
}
