import CacheCore
import CacheWire
package import Logging
import ObjectStore
import Posix
import SessionTransport
import Synchronization
package import TaskModel
import Wire
package import WorkerServer

/// A worker's node of the cache. Until the cluster has a cache, it has no thread, unless its port is named.
package final class CachePart: WorkerPart {
    private let description: Peer
    private let usesNeighbours: Bool
    private let logger: Logger
    private let portNumber: UInt16
    /// Until the thread takes it.
    private let namedPort = Mutex<NodePort?>(nil)
    private let thread = Mutex<OSThread?>(nil)
    private let mailbox = Mutex<Mailbox<NodeCommand>?>(nil)
    private let hasShards = Atomic(false)
    private let listening = Mutex("")

    /// - Parameters:
    ///   - bytesMax: the memory for all its replicas.
    ///   - port: where other workers reach it; 0 lets the system choose.
    package init(for worker: WorkerConfiguration, bytesMax: Int, port: UInt16, logger: Logger) {
        // Positive also as a signed number, for the clients.
        var description = Peer(id: randomUInt64() >> 1 | 1, bytesMax: bytesMax)
        (description.name, description.host) = (worker.name, hostName())
        description.zone = worker.labels["zone"] ?? ""
        self.description = description
        self.logger = logger
        portNumber = port
        usesNeighbours = worker.objects.sharesWithNeighbours
    }

    package var service: String { ServiceNote.service }

    package var environment: [String: String] { [CacheLine.variable: "\(description.id)"] }

    package var address: String? { listening.withLock { $0 } }

    package var mayStop: Bool { !hasShards.load(ordering: .acquiring) }

    package func openPorts(host: String?) throws(WorkerError) -> Bool {
        guard portNumber != 0 else { return false }
        guard let host else {
            logger.warning("the worker opens no --cache-port without --transfer-listen tcp://HOST:PORT")
            return false
        }
        do {
            try namedPort.withLock { $0 = try listen(at: host) }
            return true
        } catch {
            throw WorkerError(
                "The worker cannot open --cache-port \(portNumber): \(error). Give another one.")
        }
    }

    private func listen(at host: String) throws -> sending NodePort {
        let port = try NodePort(host: host, port: portNumber)
        let address = port.endpoint.address
        logger.info("serving caches", metadata: ["address": "\(address)"])
        return port
    }

    private func takePort(at host: String?) -> NodePort? {
        guard let host else { return nil }
        let named = namedPort.withLock { kept -> sending NodePort? in
            let port = kept
            kept = nil
            return port
        }
        do {
            return try named ?? listen(at: host)
        } catch {
            logger.warning("caches are replicated through the scheduler", metadata: ["why": "\(error)"])
            return nil
        }
    }

    package func start(host: String?, send: @escaping @Sendable ([UInt8]) -> Void) {
        do {
            let commands = try Mailbox<NodeCommand>(capacity: Limits.cacheCommandsMax)
            mailbox.withLock { $0 = commands }
            hasShards.store(true, ordering: .releasing)
            var started: OSThread? = try OSThread(name: "isthmus cache") { self.run(commands, host, send) }
            thread.withLock { $0 = started.take() }
        } catch {
            end(error, send)
        }
    }

    private func run(_ commands: Mailbox<NodeCommand>, _ host: String?, _ send: @escaping ([UInt8]) -> Void) {
        defer { commands.close() }
        do {
            let loop = try NodeLoop(
                description, port: takePort(at: host), usesNeighbours: usesNeighbours, commands: commands,
                logger: logger
            ) { send($0.bytes) }
            let address = loop.address
            listening.withLock { $0 = address }
            while try loop.turn() {
                guard loop.mayStop != mayStop else { continue }
                hasShards.store(!loop.mayStop, ordering: .releasing)
                send(ServiceNote.wake.bytes)
            }
        } catch {
            end(error, send)
        }
    }

    private func end(_ error: any Error, _ send: ([UInt8]) -> Void) {
        logger.error("this worker cannot keep caches; restart it", metadata: ["why": "\(error)"])
        hasShards.store(false, ordering: .releasing)
        send(ServiceNote.wake.bytes)
    }

    package func take(_ message: [UInt8]) { post(.note(message)) }

    package func executorsWereRestarted(then done: @escaping @Sendable () -> Void) {
        // The mailbox only refuses when the loop has ended.
        if (try? mailbox.withLock { $0 }?.post(.removeToken(then: done))) == nil { done() }
    }

    package func drain() { post(.drain) }

    package func stop() {
        post(.stop)
        thread.withLock { $0.take() }?.join()
    }

    /// The mailbox only refuses when the loop has ended.
    private func post(_ command: NodeCommand) { try? mailbox.withLock { $0 }?.post(command) }
}

extension Limits {
    /// The share of the machine that a worker's caches may fill. The object store and the tasks need more.
    package static let cacheMemoryPercent = 20
    /// No bound of its own: the senders have windows, and a stop must not be refused.
    fileprivate static let cacheCommandsMax = Int.max
}
