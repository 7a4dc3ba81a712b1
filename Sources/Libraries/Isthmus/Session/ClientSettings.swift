import FoundationEssentials
import Logging
import Posix
import SessionTransport
import TaskModel
import Wire

extension Client {
    /// What accepted tasks and their outcomes survive.
    public enum Durability: String, Sendable {
        /// Nothing: they end with the scheduler. Python and the command line call it `none`, which in Swift
        /// would be taken for nil.
        case memory = "none"
        /// The end of the scheduler's process, and a loss of power, as long as its disk is intact.
        case journal
        /// The loss of the scheduler's machine, as long as Redis keeps its data.
        case redis
    }

    /// Stands for a `reconnectTimeout` that was not given, because nil means no limit.
    @usableFromInline static let unsetTimeout = Duration.seconds(Int32.min)

    /// The name of this process's user, as the scheduler lists it. It is found as Python's `getuser` does.
    package static var user: String {
        ["LOGNAME", "USER", "LNAME", "USERNAME"].compactMap { environmentVariable($0) }.first { !$0.isEmpty }
            ?? ProcessInfo.processInfo.userName
    }
}

/// How a client was asked to connect.
struct ClientSettings: Sendable {
    enum Purpose {
        case program
        /// Its tasks outlive it.
        case detached
        /// It is used inside tasks. Its name was not chosen by a user, so it names no batch.
        case tasks
    }

    var address: String
    var keys: String?
    var name: String
    var initializer: TaskInitializer?
    var forwardOutput = false
    var forwardsInterpreters = true
    /// Whether each line of output begins with the name of its task.
    var labelsOutput = true
    /// The working directory of the tasks of an embedded cluster, if that was the program's.
    var startFolder: String?
    var hasStartedCluster = false
    var reconnectTimeout: Duration? = Client.unsetTimeout
    var renewsSession = false
    var lease: Duration?
    var durability: Client.Durability?
    var purpose = Purpose.program
    /// Only for a detached client.
    var discardsResults = false
    /// The session of the client that has detached this one.
    var origin: SessionID?
    var shipment = Shipment()
    var logger: Logger?

    /// Whether the hello names a batch.
    var hasBatch: Bool { !name.isEmpty && purpose != .tasks }

    /// Whether a task, or a process that it has started, connects to the cluster that runs it.
    var isOfOwnCluster: Bool {
        address == environmentVariable("ISTHMUS_SCHEDULER")
            && environmentVariable("ISTHMUS_EXECUTOR_LIFE") != nil || purpose == .tasks
    }

    /// How long to try to reach a lost scheduler; nil: no limit.
    func patience(isDurable: Bool, outageMax: Interval) -> Interval? {
        guard reconnectTimeout == Client.unsetTimeout else { return reconnectTimeout.map(milliseconds) }
        return max(isDurable ? Limits.returnTimeMax : Limits.clientLease, outageMax)
    }

    func configuration() throws(IsthmusError) -> ConnectorConfiguration {
        var configuration: ConnectorConfiguration
        do {
            configuration = ConnectorConfiguration(
                addresses: try Address.list(address), role: .client, fields: fields)
            if address == environmentVariable("ISTHMUS_SCHEDULER") {
                configuration.list = environmentVariable(SchedulerList.variable)
            }
            if let keys { configuration.keys = try PeerKeys(reading: keys) }
            if keys == nil, case .tcp = configuration.addresses[0], let task = try TaskKeyFile.ofThisProcess()
            {
                configuration.keys = task.keys
                configuration.fields += task.fields
            }
        } catch {
            throw .connection("\(error)")
        }
        guard case .tcp = configuration.addresses[0] else { return configuration }
        guard configuration.keys != nil else {
            throw .connection(
                "\(address) needs a key: pass keys: with the path of the client.key that `isthmus keys` wrote"
            )
        }
        configuration.fields += [Field("transfers", .flag(true)), Field("tickets", .flag(true))]
        return configuration
    }

    private var fields: [Field] {
        var fields = [
            Field("host", .string(hostName())), Field("pid", .unsigned(UInt64(processID()))),
            Field("name", .string(name)), Field("user", .string(Client.user)),
            Field("value_bytes", .unsigned(UInt64(Limits.valueBytesUnaskedMax))),
        ]
        if let lease {
            fields.append(Field("lease_ms", .unsigned(UInt64(milliseconds(lease).nanoseconds / 1_000_000))))
        }
        if let durability { fields.append(Field("durability", .string(durability.rawValue), matters: true)) }
        if hasBatch {
            fields.append(Field("batch", .string(name)))
            fields.append(Field("program", .string(Client.thisExecutable ?? "")))
        }
        if let origin { fields.append(Field("origin", .string(origin.description))) }
        if purpose == .detached { fields.append(Field("detached", .flag(true), matters: true)) }
        if purpose != .detached, DebugConsole.isAvailable {
            fields.append(Field(DebugMessage.service, .flag(true)))
        }
        let printsAll = purpose == .program && hasStartedCluster
        if forwardOutput { fields.append(Field("output", .string(printsAll ? "all" : "own"))) }
        if printsAll, logger != nil { fields.append(Field("log", .flag(true))) }
        if discardsResults { fields.append(Field("discard", .flag(true), matters: true)) }
        if purpose == .tasks, let parent = TaskContext.current?.attemptID.task {
            fields.append(Field("parent", .string(parent.description)))
        }
        return fields
    }
}

/// Clamps to between one millisecond and some thousand years.
private func milliseconds(_ duration: Duration) -> Interval {
    .milliseconds(Int64(min(max(duration / .milliseconds(1), 1), 1e14)))
}
