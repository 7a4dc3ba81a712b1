import SessionTransport
import Wire

/// What a service of the scheduler has in each worker, such as the shards of the caches. It runs beside the
/// worker's loop, from the first message of its service on. Only the loop calls these methods.
package protocol WorkerPart: Sendable {
    var service: String { get }
    /// The variables by which tasks find it.
    var environment: [String: String] { get }

    /// - Parameters:
    ///   - host: an address of this machine that other workers can reach; nil if there is none.
    ///   - send: passes a message to the service from any thread. Without a scheduler, it is lost.
    func start(host: String?, send: @escaping @Sendable ([UInt8]) -> Void)
    func take(_ message: [UInt8])
    /// Asks it to hand over what it keeps.
    func drain()
    /// Whether it has handed everything over. It sends a message after this becomes true, to wake the loop.
    var mayStop: Bool { get }
    func stop()
}

/// The parts of one worker.
final class RunningParts {
    var host: String?
    private let parts: [any WorkerPart]
    private let mailbox: Mailbox<WorkerCommand>
    private var started: [any WorkerPart] = []
    private var isDraining = false
    /// The services that have spoken in this session. Another scheduler may not even know the record.
    private var heard: Set<String> = []

    init(_ parts: [any WorkerPart], mailbox: Mailbox<WorkerCommand>) {
        self.parts = parts
        self.mailbox = mailbox
    }

    var helloFields: [Field] {
        [
            Field(
                "services",
                .string(
                    (parts.map(\.service) + [ExecutorRestarts.service, PackageEnvironments.service]).joined(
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
        if !started.contains(where: { $0.service == service }) {
            started.append(part)
            part.start(host: host) { [mailbox] in
                // The mailbox only refuses when the loop has ended.
                try? mailbox.post(.send(ServiceMessage(service: service, $0)))
            }
            if isDraining { part.drain() }
        }
        heard.insert(service)
        part.take(message.bytes)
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
}
