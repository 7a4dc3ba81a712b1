import Logging
import ObjectStore
import Posix
import SessionTransport
import Wire

/// What a service of the scheduler has in each worker, such as the shards of the caches. It runs beside the
/// worker's loop, from the first message of its service on. Only the loop calls these methods.
package protocol WorkerPart: Sendable {
    var service: String { get }
    /// The variables by which tasks find it.
    var environment: [String: String] { get }

    /// Opens the ports that were named, so that a worker which cannot have them fails at its start.
    /// Returns whether there are any. The part then starts at once, because strangers have to be turned away.
    func openPorts(host: String?) throws(WorkerError) -> Bool
    /// - Parameters:
    ///   - host: an address of this machine that other workers can reach; nil if there is none.
    ///   - send: passes a message to the service from any thread. Without a scheduler, it is lost.
    func start(host: String?, send: @escaping @Sendable ([UInt8]) -> Void)
    func take(_ message: [UInt8])
    /// Asks it to forget what the old executors' code has produced. It calls `done` once, from any thread.
    func executorsWereRestarted(then done: @escaping @Sendable () -> Void)
    /// Asks it to hand over what it keeps.
    func drain()
    /// Whether it has handed everything over. It sends a message after this becomes true, to wake the loop.
    var mayStop: Bool { get }
    func stop()
    /// Where other workers connect to it: empty until it listens, and nil for a part that never does.
    var address: String? { get }
}

extension WorkerPart {
    package var address: String? { nil }
}

extension WorkerPart {
    package func openPorts(host: String?) throws(WorkerError) -> Bool { false }
}

/// The parts of one worker.
final class RunningParts {
    private var host: String?
    let checks = Checks()
    private let parts: [any WorkerPart]
    private let mailbox: Mailbox<WorkerCommand>?
    private var started: [any WorkerPart] = []
    private var isDraining = false
    /// The services that have spoken in this session. A message to any other was for an earlier session.
    private var heard: Set<String> = []

    init(_ parts: [any WorkerPart], mailbox: Mailbox<WorkerCommand>?) {
        self.parts = parts
        self.mailbox = mailbox
    }

    var helloFields: [Field] {
        [
            Field(
                "services",
                .string(
                    (parts.map(\.service) + [
                        ExecutorRestarts.service, Checks.service, PackageEnvironments.service,
                        DebugMessage.service,
                    ]).joined(
                        separator: "\n")))
        ]
    }

    /// The environment of executors. Inherited values belong to another cluster, whose task started this one.
    func adding(to environment: [String]) -> [String] {
        parts.flatMap(\.environment).reduce(environment) { environment, variable in
            environment.filter { !$0.hasPrefix("\(variable.key)=") } + ["\(variable.key)=\(variable.value)"]
        }
    }

    func take(_ message: ServiceMessage) {
        let service = message.service
        guard let part = parts.first(where: { $0.service == service }) else { return }
        start(part)
        heard.insert(service)
        part.take(message.bytes)
    }

    private func start(_ part: any WorkerPart) {
        if started.contains(where: { $0.service == part.service }) { return }
        started.append(part)
        part.start(host: host, send: sender(to: part.service))
        if isDraining { part.drain() }
    }

    private func sender(to service: String) -> @Sendable ([UInt8]) -> Void {
        // The mailbox only refuses when the loop has ended.
        { [mailbox] in try? mailbox?.post(.send(ServiceMessage(service: service, $0))) }
    }

    /// How any thread can answer a service that has just spoken.
    func answering(_ service: String) -> @Sendable ([UInt8]) -> Void {
        heard.insert(service)
        return sender(to: service)
    }

    /// Starts the parts that listen, so that their ports can be tried. Returns the addresses by service.
    func openPorts() -> [String: String] {
        var addresses: [String: String] = [:]
        for part in parts where host != nil && part.address != nil {
            start(part)
            addresses[part.service] = part.address
        }
        return addresses
    }

    /// Sends the answer to a restart of the executors once all running parts have followed it.
    func answerRestart(with answer: [UInt8]) {
        let send = answering(ExecutorRestarts.service)
        let chain = started.reduce({ send(answer) } as @Sendable () -> Void) { next, part in
            { part.executorsWereRestarted(then: next) }
        }
        chain()
    }

    func endSession() { heard = [] }

    func isExpected(_ message: ServiceMessage) -> Bool { heard.contains(message.service) }

    func drain() {
        isDraining = true
        for part in started { part.drain() }
    }

    var mayStop: Bool { started.allSatisfy { $0.mayStop || !heard.contains($0.service) } }

    func stop() {
        for part in started { part.stop() }
    }

    /// Opens the ports at which other workers fetch objects. By default, only a worker that reaches its
    /// scheduler over tcp has them, on the same interface.
    func openPorts(of store: LocalStore, _ transfers: TransferAddress, scheduler: String, _ logger: Logger)
        throws(WorkerError)
    {
        try listen(store, transfers, scheduler: scheduler, logger)
        if let address = store.chunkAddress {
            logger.info("serving objects", metadata: ["address": "\(address)"])
        } else if store.hasNamedChunkPort {
            logger.warning("the worker opens no --chunk-port without --transfer-listen tcp://HOST:PORT")
        }
        for part in parts where try part.openPorts(host: host) { start(part) }
    }

    private func listen(
        _ store: LocalStore, _ transfers: TransferAddress, scheduler: String, _ logger: Logger
    ) throws(WorkerError) {
        var named: UInt16 = 0
        switch transfers {
        case .relayed: return
        case .at(let host, let port): (self.host, named) = (host, port)
        case .automatic:
            guard case .tcp(let scheduler, _) = try? Address.list(scheduler)[0] else { return }
            let own = Machine.address(towards: scheduler.filter { $0 != "[" && $0 != "]" })
            host = own.map { $0.contains(":") ? "[\($0)]" : $0 }
        }
        let advice: Logger.Message =
            "no address for other workers was found, so objects are relayed; give --transfer-listen"
        guard let host else { return logger.warning(advice) }
        // One port is enough, but each that was named is opened.
        do throws(TransportError) {
            if named != 0 || !store.hasNamedChunkPort { try store.listen(host: host, port: named) }
        } catch {
            if case .at = transfers {
                throw WorkerError("The worker cannot serve objects at --transfer-listen: \(error)")
            }
            self.host = nil
            return logger.warning(advice, metadata: ["why": "\(error)"])
        }
        do throws(TransportError) {
            if store.hasNamedChunkPort, store.settings.chunkPort != named {
                try store.listenAtChunkPort(host: host)
            }
        } catch {
            throw WorkerError("The worker \(error)")
        }
    }
}
