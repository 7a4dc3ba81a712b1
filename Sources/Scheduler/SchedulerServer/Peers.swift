import ObjectCore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

/// What a peer said about itself in its hello, for listings.
struct PeerDescription {
    let session: SessionID
    let name: String
    let host: String
    let processID: UInt64
    let python: String?
    let cloudpickle: String?
    /// The name of the backend that runs the worker's tasks; empty if the worker runs them itself.
    let backend: String
    let connectedAt: Instant

    init(_ hello: Hello, now: Instant) {
        session = hello.session
        name = hello.fields["name"]?.string ?? hello.keyName ?? ""
        host = hello.fields["host"]?.string ?? ""
        processID = hello.fields["pid"]?.unsigned ?? 0
        python = hello.fields["python"]?.string
        cloudpickle = hello.fields["cloudpickle"]?.string
        backend = hello.fields["backend"]?.string ?? ""
        connectedAt = now
    }
}

/// An initializer of a session. Each executor of its language runs it once, before the session's first task.
struct SessionSetup {
    let function: FunctionKey
    let record: StoredRecord
    var sentTo = WorkerSet()
}

/// One client, with the definitions that its tasks refer to.
final class ClientPeer {
    /// Nil while the client is away.
    fileprivate(set) var transport: TransportHandle?
    fileprivate(set) var link: OutgoingLink
    let handle: SessionHandle
    let hello: Hello
    let about: PeerDescription
    /// Larger values are only sent if the client requests them.
    let valueBytesMax: UInt64
    var lastHeard: Instant

    var options = OptionTable()
    /// Maps the client's number of a function to the scheduler's.
    var functions: [UInt32: FunctionKey] = [:]
    /// Forgotten functions that unfinished tasks still call. Workers know them by these numbers.
    var forgottenFunctions: [UInt32: FunctionKey] = [:]
    /// The function of the last submission. Most tasks have the same function as the one before.
    var lastFunctionNumber: UInt32 = .max
    var lastFunction = FunctionKey(0)
    /// The functions for number 0 and for conversions, which are created when they are first needed.
    var callable: FunctionKey?
    var conversion: FunctionKey?
    var setups: [SessionSetup] = []

    /// The payload bytes of all unfinished tasks.
    var payloadBytes = 0
    /// All tasks up to `acceptedUpTo` are accepted, and the client was told so up to `acceptedSent`. It is
    /// told at the end of a turn, so that one record covers many tasks.
    var acceptedUpTo: UInt64 = 0
    var acceptedSent: UInt64 = 0
    var started: [AttemptID] = []
    var isDirty = false
    /// The requirements that result from option sets with placement options.
    var refinements: [RefinementKey: RequirementID] = [:]
    /// Whether other records than `accepted` are sent in this turn, so that `accepted` is sent as well.
    var hasPendingRecords = false
    /// Whether the session has ended. Workers have then been told to forget everything about it.
    fileprivate(set) var isClosed = false
    /// The number of backends whose names the client knows. It knows `native`.
    var backendsNamed = 1
    /// Outcomes that wait because the link is blocked.
    var deferred: [TaskHandle] = []
    /// Whether objects cross its link in chunks. Its hello asks for that.
    var takesChunks = false
    var uploads = ClientUploads()
    var deliveries = ClientDeliveries()
    /// Why submissions were refused, for tasks that are submitted later and depend on them. Refused
    /// submissions have no row.
    var refused = BoundedTable<UInt64, FirstCause>(capacity: Limits.refusedTasksKeptMax)

    /// Whether the store keeps its session.
    let isDurable: Bool
    /// Whether a service submits its tasks; see `JobSessions.swift`.
    let isJob: Bool
    let isInsideTask: Bool
    let access: TaskAccess?
    var jobTasks = JobTasks()
    var batch: Batch?
    /// Whether it has left its session to the batch.
    var hasLeft = false
    var hasEverLeft = false
    var membership = BatchMembership()
    /// Whether its session may outlive its client or its scheduler; see `LastingValues.swift`.
    var isLasting: Bool { isDurable || batch != nil }
    var isLoggedWithoutLineage = false
    /// The definitions that are not in the store yet, each with the last submission before it. They are
    /// stored with the next one.
    var unstored: [(definition: StoredRecord, after: UInt64)] = []
    var lastSubmission: UInt64 = 0
    /// Whether the client has written nothing since it returned to a restarted scheduler.
    var isReturning = false
    /// The last sequence number that the restarted scheduler knew.
    var restoredUpTo: UInt64 = 0
    var hasReturned = false
    /// The numbers of accepted tasks that the store did not have when the client returned.
    var lostSubmissions: [Range<UInt64>] = []

    /// - Parameter transport: nil if the session was restored, and its client is still away.
    init(
        _ hello: Hello, _ handle: SessionHandle, _ transport: TransportHandle?, _ link: OutgoingLink,
        isDurable: Bool, now: Instant
    ) {
        self.isDurable = isDurable
        isJob = hello.keyName == Self.keyNameOfJobs
        isInsideTask = hello.fields["parent"] != nil
        access = TaskAccess(hello)
        batch = Batch(hello, isDurable: isDurable)
        self.hello = hello
        self.handle = handle
        self.transport = transport
        self.link = link
        about = PeerDescription(hello, now: now)
        valueBytesMax = hello.fields["value_bytes"]?.unsigned ?? .max
        lastHeard = now
    }
}

final class WorkerPeer {
    let transport: TransportHandle
    let handle: WorkerHandle
    let link: OutgoingLink
    let about: PeerDescription
    let pythonExecutable: String?
    let swiftFunctions: [String]
    let runsCommands: Bool
    let labels: String
    let slots: UInt32
    let memoryLimit: UInt64
    /// Identifies the worker's process, which may open several sessions in succession.
    let processToken: UInt64?
    /// The resources that its attempts share.
    let resources: Resources
    let gpuNames: [String]
    /// For the access of its tasks.
    let pass: TaskPass?
    let keyName: String?
    var lastAttemptEnd: Instant?
    var lastHeard: Instant

    var reportedRunning = 0
    var reportedQueued = 0
    var residentBytes: UInt64 = 0
    var usage: NodeUsage?
    /// Since when it is short of memory and does hardly any work, and how much that was.
    var quiet: (since: Instant, cpuSeconds: Double)
    var isDraining = false
    /// Of the record that asks it to drain.
    var drainFlags: UInt8 = 0
    /// Whether its session has ended.
    var isClosed = false

    /// Attempts to retract, and attempts to stop. Each list is sent as one record at the end of the turn.
    var retracts: [AttemptID] = []
    var stops: [AttemptID] = []
    /// Tasks whose values the worker can drop.
    var forgottenValues: [TaskID] = []
    /// What its object store has reported last; nil if it has none.
    var store: StoreReport?
    var storeSite = StoreSite.remote
    /// Whether the log has said that its drain finds no room for its objects.
    var isLoggedAsStranded = false
    /// For a worker without a store, the tasks whose stored values it was sent to hold.
    var sentObjects: Set<TaskID> = []

    /// The epoch of its `holding`, while the records before that are handled.
    var returnsFrom: Epoch?
    var isReturning: Bool { returnsFrom != nil }
    /// Meanwhile, the attempts whose outcomes were repeated and not adopted.
    var rejected: [AttemptID] = []
    /// Meanwhile, the objects of adopted outcomes that its store has not announced.
    var unannounced: Set<ObjectID> = []
    /// The attempts of an earlier scheduler that it was told to drop.
    var disowned: Set<AttemptID> = []
    /// The number of its last frame, unless `unrecorded` or an earlier `recorded` covers it.
    var lastFrame: UInt64?
    /// Its outcomes up to this frame are stored when the fact with this number is.
    var unrecorded: (frame: UInt64, number: UInt64)?
    var isDirty = false

    init(
        transport: TransportHandle, handle: WorkerHandle, link: OutgoingLink, about: PeerDescription,
        hello: Hello,
        slots: UInt32, resources: Resources, now: Instant
    ) {
        self.resources = resources
        self.transport = transport
        self.handle = handle
        self.link = link
        self.about = about
        self.slots = slots
        pythonExecutable = hello.fields["python_executable"]?.string
        swiftFunctions = WorkerPeer.names(hello.fields["swift"]?.string)
        runsCommands = hello.fields["commands"]?.flag == true
        labels = hello.fields["labels"]?.string ?? ""
        gpuNames = WorkerPeer.names(hello.fields["gpus"]?.string)
        memoryLimit = hello.fields["memory"]?.unsigned ?? 0
        processToken = hello.fields["life"]?.unsigned
        (pass, keyName) = (TaskPass(hello.fields), hello.keyName)
        quiet = (now, 0)
        lastHeard = now
    }

    static func names(_ text: String?) -> [String] {
        (text ?? "").split(separator: "\n").map(String.init)
    }
}

/// The peer of a transport session.
enum Peer {
    case client(ClientPeer)
    case worker(WorkerPeer)

    var session: SessionID {
        switch self {
        case .client(let client): client.about.session
        case .worker(let worker): worker.about.session
        }
    }
}

/// All peers, by their transport handle and by their handle in the core.
struct PeerTable: ~Copyable {
    private var byTransport: [Peer?] = []
    private var clients: [ClientPeer?] = []
    private var workers: [WorkerPeer?] = []
    private(set) var clientCount = 0
    private(set) var workerCount = 0
    /// The open sessions that belong to batches.
    var directory = BatchDirectory()
    /// The link of all clients that are away. Each link has a buffer.
    let absentLink = OutgoingLink()

    /// The number of clients that have not left their sessions to batches.
    var presentCount: Int { clientCount - directory.leftCount - closedLeftCount }
    /// Such sessions that were closed in this turn.
    private var closedLeftCount = 0

    mutating func insert(_ client: ClientPeer) {
        Self.place(client, at: client.handle.index, in: &clients)
        if let transport = client.transport {
            Self.place(.client(client), at: transport.index, in: &byTransport)
        }
        directory.insert(client)
        clientCount += 1
    }

    /// The client of a session that was kept is there again.
    mutating func attach(_ client: ClientPeer, to transport: TransportHandle, _ link: OutgoingLink) {
        Self.place(.client(client), at: transport.index, in: &byTransport)
        client.transport = transport
        client.link = link
    }

    /// The client is away, and its session is kept.
    mutating func detach(_ client: ClientPeer) {
        disconnect(client)
        client.link = absentLink
    }

    mutating func insert(_ worker: WorkerPeer) {
        Self.place(worker, at: worker.handle.index, in: &workers)
        Self.place(.worker(worker), at: worker.transport.index, in: &byTransport)
        workerCount += 1
    }

    /// The session of the peer has ended. Another one may use its transport handle's index at once.
    mutating func disconnect(_ client: ClientPeer) {
        if let transport = client.transport { byTransport[Int(transport.index)] = nil }
        client.transport = nil
    }

    mutating func disconnect(_ worker: WorkerPeer) { byTransport[Int(worker.transport.index)] = nil }

    /// The session has ended. Actions may refer to its client until `remove`.
    mutating func close(_ client: ClientPeer) {
        client.isClosed = true
        directory.remove(client)
        directory.withJobTasks.remove(client.handle)
        if client.hasLeft { closedLeftCount += 1 }
    }

    mutating func remove(_ client: ClientPeer) {
        if client.hasLeft { closedLeftCount -= 1 }
        clients[Int(client.handle.index)] = nil
        clientCount -= 1
    }

    mutating func remove(_ worker: WorkerPeer) {
        workers[Int(worker.handle.index)] = nil
        workerCount -= 1
    }

    subscript(transport: TransportHandle) -> Peer? {
        let index = Int(transport.index)
        guard index < byTransport.count, let peer = byTransport[index] else { return nil }
        switch peer {
        case .client(let client): return client.transport == transport ? peer : nil
        case .worker(let worker): return worker.transport == transport ? peer : nil
        }
    }

    func client(_ handle: SessionHandle) -> ClientPeer? {
        let index = Int(handle.index)
        guard index < clients.count, let client = clients[index], client.handle == handle else { return nil }
        return client
    }

    func worker(_ handle: WorkerHandle) -> WorkerPeer? {
        let index = Int(handle.index)
        guard index < workers.count, let worker = workers[index], worker.handle == handle else { return nil }
        return worker
    }

    /// In the order of their rows.
    func allClients() -> [ClientPeer] { clients.compactMap { $0?.isClosed == false ? $0 : nil } }
    func allWorkers() -> [WorkerPeer] { workers.compactMap { $0?.isClosed == false ? $0 : nil } }

    private static func place<T>(_ value: T, at index: UInt32, in rows: inout [T?]) {
        while rows.count <= Int(index) { rows.append(nil) }
        rows[Int(index)] = value
    }
}
