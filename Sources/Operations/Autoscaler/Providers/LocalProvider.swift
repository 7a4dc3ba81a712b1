internal import FoundationEssentials
internal import Posix
internal import TaskModel

/// Each node is a worker process on this machine, which logs where the scheduler does.
package actor LocalProvider: NodeProvider {
    private final class Child {
        var process: ChildProcess
        /// The other end of its standard input.
        var lifeline: FileDescriptor?

        init(_ arguments: [String], ours: consuming FileDescriptor, theirs: consuming FileDescriptor) throws {
            let readyLine = try FileDescriptor.memoryFile("ready line")
            process = try ChildProcess(
                arguments, environment: inheritedEnvironment(),
                descriptors: [theirs.rawValue, readyLine.rawValue, StandardStream.error.rawValue])
            lifeline = consume ours
        }

        var isRunning: Bool { (try? process.reap() == nil) ?? false }
    }

    private let program: String
    private let isDurable: Bool
    private let outlivesScheduler: Bool
    private let socket: String?
    private var children: [String: Child] = [:]

    /// More than a worker's usual `--drain-timeout`, and than it usually waits for its executors to exit.
    private static let stopTimeout = Interval.seconds(40)

    /// - Parameters:
    ///   - outlivesScheduler: whether workers go on after a crash, for the next leader. Otherwise they end
    ///     when their standard input does.
    ///   - socket: the address of this scheduler, if the workers know no other.
    package init(program: String, isDurable: Bool, outlivesScheduler: Bool, socket: String?) {
        (self.program, self.isDurable, self.socket) = (program, isDurable, socket)
        self.outlivesScheduler = outlivesScheduler
    }

    package func start(_ node: NodeOrder) throws {
        let arguments = [program] + node.arguments + (outlivesScheduler ? [] : ["--embedded"])
        children[node.name] = try SocketPair().split { try Child(arguments, ours: $0, theirs: $1) }
    }

    package func stop(_ node: NodeOrder) async throws {
        let child = children[node.name]
        let found = child == nil ? try workers().filter { $0.name == node.name }.map(\.process) : []
        if let child {
            if isDurable { child.process.terminate() } else { _ = child.lifeline.take() }
        }
        for process in found { process.end(byForce: false) }
        let deadline = MonotonicClock.now + Self.stopTimeout
        while child?.isRunning == true || found.contains(where: \.isRunning), MonotonicClock.now < deadline {
            try await Task.sleep(for: .milliseconds(10))
        }
        for process in found { process.end(byForce: true) }
        // This kills what is left of it.
        children[node.name] = nil
    }

    package func list() throws -> [String] {
        children = children.filter { $0.value.isRunning }
        return try Array(children.keys) + workers().map(\.name)
    }

    /// Workers that wait at the socket of another scheduler will never come, and could hand over nothing.
    package func takeOver(isOurs: @Sendable (String) -> Bool) async throws {
        guard let socket else { return }
        let stranded = try workers().filter { isOurs($0.name) }.map(\.process).filter { process in
            let address = process.arguments.drop { $0 != "--connect" }.dropFirst().first ?? ""
            return address.hasPrefix("ipc:") && !address.contains(",") && address != socket
        }
        for process in stranded { process.end(byForce: true) }
        let deadline = MonotonicClock.now + Self.stopTimeout
        while stranded.contains(where: \.isRunning), MonotonicClock.now < deadline {
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    package func giveWay() async {
        // This kills them.
        if socket != nil { children = [:] }
    }

    /// Includes the workers of earlier schedulers.
    private func workers() throws -> [(name: String, process: FoundProcess)] {
        guard isDurable else { return [] }
        return try FileManager.default.contentsOfDirectory(atPath: "/proc").compactMap { entry in
            guard let process = Int32(entry).flatMap(FoundProcess.init), process.arguments.count > 3,
                process.arguments[1...2] == ["worker", "--name"]
            else { return nil }
            return (process.arguments[3], process)
        }
    }
}
