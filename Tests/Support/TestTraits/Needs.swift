import Foundation
import Synchronization
package import Testing

/// What tests need and a machine may lack. `Tests/kit/needs.py` does the same for the Python tests.
package struct Need: Sendable {
    fileprivate let name: String
    fileprivate let remedy: String
    fileprivate let isMet: @Sendable () -> Bool

    /// An embedded cluster, whose worker does not start without a Python that can run tasks.
    package static let cluster = Need(
        name: "a Python with cloudpickle and pyzmq", remedy: "run `make setup`",
        isMet: { Machine.pythonPackages.isSuperset(of: ["cloudpickle", "pyzmq"]) })

    /// For scripts that use only the standard library.
    package static let python = Need(
        name: "python3", remedy: "put it on the PATH, for example with `apt-get install python3`",
        isMet: { !Machine.onPath("python3").isEmpty })

    package static let redis = Need(
        name: "redis", remedy: "run `make setup-tests`, or put redis-server 7 or later on the PATH",
        isMet: { Machine.redisServer != nil })

    package static let torch = Need(
        name: "torch", remedy: "run `make setup-tests`",
        isMet: { FileManager.default.fileExists(atPath: Machine.torchFolder + "/torch") })

    package static let timeZones = Need(
        name: "tzdata", remedy: "install it, for example with `apt-get install tzdata`",
        isMet: { FileManager.default.fileExists(atPath: "/usr/share/zoneinfo/Asia/Tokyo") })

    /// Packages for the tasks of a cluster, by the names that pip knows.
    package static func packages(_ names: String...) -> Need {
        Need(
            name: names.joined(separator: ", "), remedy: "run `make setup-tests`",
            isMet: { Machine.pythonPackages.isSuperset(of: names) })
    }

    /// Whether to run what has this need. With ISTHMUS_TEST_ALL it always runs, and fails if that is not met.
    package var isWanted: Bool {
        if testsAll || isMet() { return true }
        LeftOut.add(name, remedy)
        return false
    }
}

extension Trait where Self == ConditionTrait {
    /// Skips the test on a machine that lacks this, or fails it if ISTHMUS_TEST_ALL is 1.
    package static func needs(_ need: Need, sourceLocation: SourceLocation = #_sourceLocation) -> Self {
        let reason = "this machine lacks \(need.name): \(need.remedy)"
        return .enabled(Comment(rawValue: reason), sourceLocation: sourceLocation) {
            if testsAll && !need.isMet() { throw Lack(description: "ISTHMUS_TEST_ALL is set, but \(reason)") }
            return need.isWanted
        }
    }

    /// For tests that take minutes without optimisation. A debug build runs them only if a filter has chosen
    /// them, or if ISTHMUS_TEST_ALL is 1.
    package static var slowInDebug: Self {
        let remedy = "run `make test-full`, or `swift test --filter NAME`"
        return .enabled(Comment(rawValue: "it is slow in a debug build: \(remedy)")) {
            #if DEBUG
                if !testsAll && !CommandLine.arguments.contains(where: { $0.hasPrefix("--filter") }) {
                    LeftOut.add("the tests that are slow in a debug build", remedy)
                    return false
                }
            #endif
            return true
        }
    }
}

private let testsAll = Machine.variable("ISTHMUS_TEST_ALL") == "1"

private struct Lack: Error, CustomStringConvertible { let description: String }

/// The list at the end of a run, where it is not lost among thousands of lines.
private enum LeftOut {
    private static let lines = Mutex<Set<String>>([])

    static func add(_ name: String, _ remedy: String) {
        lines.withLock {
            if $0.isEmpty { atexit { LeftOut.report() } }
            $0.insert("\(name): \(remedy)\n")
        }
    }

    private static func report() {
        let sorted = lines.withLock { $0.sorted() }
        print("Left out, and how to get it:\n" + sorted.map { "  " + $0 }.joined(), terminator: "")
        guard let path = Machine.variable("ISTHMUS_LEFT_OUT") else { return }
        // pytest may append to the file at the same time.
        let descriptor = unsafe open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
        let file = FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
        try? file.write(contentsOf: Data(sorted.joined().utf8))
    }
}
