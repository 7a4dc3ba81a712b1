internal import FoundationEssentials
internal import Logging
internal import Posix
internal import Synchronization
internal import TaskModel

/// What the nodes of a pool ask of Ray or Dask. `isthmus._engines.hosting` reads these fields.
package struct EngineSettings: Encodable, Sendable {
    /// `ray://HOST:PORT` or `dask://HOST:PORT`.
    package let address: String
    /// Of `isthmus worker`.
    let options: [String]
    /// Memory in bytes, everything else in thousandths.
    let resources: [String: UInt64]
    /// Where nodes reach the scheduler.
    package var connect: String?
    /// The texts of the key files that nodes get, by role.
    package var keys: [String: String] = [:]
    /// Whether nodes wait for the next leader. Otherwise the engine ends them with this process.
    package var lasting = false

    package init(address: String, options: [String], resources: [String: UInt64], connect: String?) {
        (self.address, self.options, self.resources, self.connect) = (address, options, resources, connect)
    }
}

extension Limits {
    /// Longer than the clients of Ray and Dask take to give up by themselves.
    static let engineCallSeconds: Int64 = 100
}

/// Each node holds resources of Ray or Dask, and runs a worker with them.
///
/// The engines have clients only for Python, and connecting takes seconds. So one Python process stays
/// connected, and answers each line of JSON with one. It is started again when it has ended.
package actor EngineProvider: NodeProvider {
    private struct Request: Encodable {
        let id: Int
        let verb: String
        let name: String?
        let arguments: [String]?
        let drivers: [String]?
    }

    private struct Reply: Decodable {
        let id: Int
        let names: [String]
        let warnings: [String]
        let error: String?
    }

    private final class Child {
        var process: ChildProcess
        let stream: FileDescriptor
        var (unsent, unread) = ([UInt8](), [UInt8]())
        var replies: [Int: Reply] = [:]

        init(_ python: String, ours: consuming FileDescriptor, theirs: consuming FileDescriptor) throws {
            process = try ChildProcess(
                [python, "-m", "isthmus._engines.hosting"], environment: inheritedEnvironment(),
                descriptors: [theirs.rawValue, StandardStream.error.rawValue, StandardStream.error.rawValue])
            stream = ours
        }

        func send(_ value: some Encodable) throws {
            unsent += try JSONEncoder().encode(value)
            unsent.append(UInt8(ascii: "\n"))
        }

        /// A broken stream shows as the end of the process.
        func exchange() throws {
            if !unsent.isEmpty, case .bytes(let count)? = try? stream.write(unsent) {
                unsent.removeFirst(count)
            }
            var buffer = [UInt8](repeating: 0, count: 4_096)
            while case .bytes(let count)? = try? stream.read(into: &buffer) { unread += buffer[..<count] }
            while let end = unread.firstIndex(of: UInt8(ascii: "\n")) {
                defer { unread.removeSubrange(...end) }
                let reply = try JSONDecoder().decode(Reply.self, from: Data(unread[..<end]))
                replies[reply.id] = reply
            }
        }
    }

    /// Releasing one would kill its child, which tidies up on the engine when this process has ended.
    private static let opened = Mutex<[EngineProvider]>([])

    /// As far as they are known before the scheduler listens.
    package nonisolated let planned: EngineSettings
    private let python: String
    private let logger = Logger(label: "autoscaler")
    private var settings: EngineSettings?
    private var child: Child?
    private var requests = 0
    /// The argument of `serveDrivers`. Each request has it, so that a new process learns it too.
    private var drivers: [String]?

    /// - Parameter python: on this machine, with isthmus and the engine's client.
    package init(_ planned: EngineSettings, python: String) {
        (self.planned, self.python) = (planned, python)
    }

    /// All other calls wait for this one.
    package func open(_ complete: EngineSettings) {
        settings = complete
        Self.opened.withLock { $0.append(self) }
    }

    /// Throws unless the engine's machines can run workers for a client with this Python.
    package func check() async throws { _ = try await ask("check") }
    package func start(_ node: NodeOrder) async throws { _ = try await ask("start", node) }
    package func stop(_ node: NodeOrder) async throws { _ = try await ask("stop", node) }
    package func list() async throws -> [String] { try await ask("list") }

    /// From now on, the nodes lend their cpus to the engine while a driver runs.
    /// - Parameter worker: the command that starts the driver worker; empty if another pool starts it.
    package func serveDrivers(worker: [String]) async {
        drivers = worker
        do { _ = try await ask("list") } catch { logger.warning("engine", metadata: ["why": "\(error)"]) }
    }

    private func ask(_ verb: String, _ node: NodeOrder? = nil) async throws -> [String] {
        while settings == nil { try await Task.sleep(for: .milliseconds(10)) }
        let asked = try runningChild()
        requests += 1
        let (id, deadline) = (requests, MonotonicClock.now + .seconds(Limits.engineCallSeconds))
        try asked.send(
            Request(id: id, verb: verb, name: node?.name, arguments: node?.arguments, drivers: drivers))
        while MonotonicClock.now < deadline {
            let status = try asked.process.reap()
            try asked.exchange()
            if let reply = asked.replies.removeValue(forKey: id) {
                for warning in reply.warnings {
                    logger.warning("engine", metadata: ["why": "\(warning.withoutSecrets)"])
                }
                if let error = reply.error { throw ProviderFailure(description: error.withoutSecrets) }
                return reply.names
            }
            if let status {
                throw ProviderFailure(
                    description: "the client of \(planned.address) \(status); see the log, and check that "
                        + "\(python) has this release of isthmus")
            }
            try await Task.sleep(for: .milliseconds(10))
        }
        asked.process.killGroup()
        throw ProviderFailure(
            description: "\(planned.address) has not answered for \(Limits.engineCallSeconds) s")
    }

    private func runningChild() throws -> Child {
        if let child, try child.process.reap() == nil { return child }
        let started = try SocketPair().split { try Child(python, ours: $0, theirs: $1) }
        try started.send(settings)
        child = started
        return started
    }
}
