import Foundation
import Isthmus
import TestTraits
import Testing

/// The paths of a built checkout, relative to its test bundle.
enum Build {
    /// All products are in the folder of the test bundle.
    static func product(_ name: String) throws -> String {
        let folder = URL(fileURLWithPath: try #require(Client.thisExecutable)).deletingLastPathComponent()
        return folder.appendingPathComponent(name).path
    }

    static let repository = URL(filePath: Machine.repository)

    static var binary: String? { ProcessInfo.processInfo.environment["ISTHMUS_BINARY"] }

    static var python: String? { Machine.python }

    /// Closing it drops the jobs that a test has left behind.
    static func makeEmbedded(slots: Int? = 2, backends: [String] = []) async throws -> Client {
        let functions = try product("TestFunctions")
        return try await Client(
            configuration: .embedded(slots: slots) {
                $0.cluster.python = python
                $0.cluster.swiftExecutable = functions
                $0.cluster.backends = backends
                $0.cluster.binary = binary
                $0.cluster.shutdownGrace = .zero
            })
    }
}

/// A cluster that is shared by all tests that do not disturb it.
enum SharedCluster {
    private static let started = Task { try await Build.makeEmbedded() }

    static var client: Client { get async throws { try await started.value } }
}

extension IsthmusError {
    var pythonException: PythonException? { if case .python(let exception) = self { exception } else { nil } }
    var swiftFailure: SwiftFailure? { if case .swift(let failure) = self { failure } else { nil } }
}

/// A file that a task creates to signal that it is running.
final class Marker: Sendable {
    static let pythonSleep = TaskFunction.python(
        source:
            "import time\ndef f(seconds, marker):\n    open(marker, 'w').close()\n    time.sleep(seconds)\n",
        name: "f")

    let path = NSTemporaryDirectory() + "/isthmus-test-\(UUID().uuidString)"

    var isThere: Bool { FileManager.default.fileExists(atPath: path) }

    deinit { try? FileManager.default.removeItem(atPath: path) }
}
