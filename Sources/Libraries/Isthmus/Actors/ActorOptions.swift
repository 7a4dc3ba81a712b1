import TaskModel
import Wire

extension Limits {
    /// The protocol has 16 bits for the restarts of an actor. The largest number stands for no limit.
    static let unlimitedRestarts = Int(UInt16.max)
    /// A pool makes an executor process and a set of options for each actor.
    static let poolSizeMax = 1_024
    /// The elements that the map of a pool reads ahead for each running call, so that no actor idles.
    static let poolCallsAhead = 4
}

/// How to run an actor.
public struct ActorOptions: Hashable, Sendable {
    /// The name under which `Client.findActor` finds it. Two living actors cannot have the same.
    public var name: String?
    /// How often it is started again after its executor or worker has died. `Int.max`: no limit.
    public var restarts: Int
    /// How many calls may run at once. With 1, a call starts when the one before has ended.
    public var concurrency: Int
    /// Whether it lives until it is killed, instead of ending with the client that has created it.
    public var outlivesClient: Bool
    /// Whether a call that was running when the actor died runs again after the restart.
    public var repeatsCalls: Bool
    /// What the actor occupies for its whole life. Unless `cpu` is given, it takes no slot once it runs.
    public var resources: TaskOptions.Resources
    /// Which workers may run it.
    public var placement: TaskOptions.Placement
    /// How long it may take for its last checkpoint before its executor is killed.
    public var grace: Duration?
    /// Whether a call whose arguments are unfinished tasks holds up the later calls of its client.
    public var keepsOrder: Bool
    /// See `ActorAbout.version`.
    var version: String?
    var pool: PoolMember?

    /// Makes options. Parameters that are omitted keep their defaults.
    public init(
        name: String? = nil, restarts: Int = 0, concurrency: Int = 1, outlivesClient: Bool = false,
        repeatsCalls: Bool = false, resources: TaskOptions.Resources = .init(),
        placement: TaskOptions.Placement = .init(), grace: Duration? = nil, keepsOrder: Bool = true
    ) {
        self.name = name
        self.restarts = restarts
        self.concurrency = concurrency
        self.outlivesClient = outlivesClient
        self.repeatsCalls = repeatsCalls
        self.resources = resources
        self.placement = placement
        self.grace = grace
        self.keepsOrder = keepsOrder
    }

    /// The options of the task that runs the constructor, and then keeps the executor for the calls.
    func ofHost(_ about: ActorAbout, in session: ClientSession) throws(IsthmusError) -> TaskOptions {
        if let name, !(1...Limits.serviceNameBytesMax).contains(name.utf8.count) {
            throw .invalidOptions(
                "the name of an actor has from 1 to \(Limits.serviceNameBytesMax) bytes, not "
                    + "\(name.utf8.count)")
        }
        guard restarts >= 0 else { throw .invalidOptions("restarts is a number from 0, not \(restarts)") }
        var placement = placement
        if let backend = placement.backend, backend != "native" {
            guard placement.backendOptions == nil, session.state.withLock({ $0.hosts.contains(backend[...]) })
            else {
                throw .invalidOptions(
                    "actors run on the cluster's own workers, not on the backend \(backend)")
            }
            placement.backend = "native"
            placement.affinity["engine"] = backend
        }
        var options = TaskOptions(
            grace: grace, resources: resources, placement: placement, name: about.type,
            concurrency: concurrency)
        options.keepsOrder = keepsOrder
        options.role = .host(
            name: name ?? "", restarts: min(restarts, Limits.unlimitedRestarts), about: about.text)
        return options
    }
}

/// What a task is to an actor.
enum ActorRole: Hashable, Sendable {
    case host(name: String, restarts: Int, about: String)
    case call(actor: String)
}
