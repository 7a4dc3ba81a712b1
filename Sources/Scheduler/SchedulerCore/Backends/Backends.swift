// What the scheduler knows about backends.
//
// A *backend* is a group of workers that run tasks in the same way: the cluster's own workers (`native`), or
// those that represent another engine. The server numbers them. An engine's workers meet two kinds of
// requirements: those that name the engine, for tasks that ask for it, and, by choice, those of ordinary
// tasks. So each task is placed by the same queues and groups, wherever it may run, and a task that comes
// back from a failed engine is simply placed again.
//
// Until the first engine joins, `isInUse` is false, and nothing else here is used.
//
// Related files: ChoosingBackends (which backend gets a task), BackendCosts (measured times), Circuit
// (engines that fail), Fallbacks (tasks whose engine is away).

import TaskModel

struct Backends: ~Copyable {
    static let native: UInt8 = 0

    /// Whether any engine has joined since the scheduler started.
    private(set) var isInUse = false
    private(set) var rows = [BackendRecord](repeating: BackendRecord(), count: 1 + Limits.backendsMax)
    /// The backend that the rules prefer for each kind of work.
    private var suited = [UInt8](repeating: Backends.native, count: WorkKind.allCases.count)
    /// By base requirement: the engine that it names, or `native`.
    private(set) var named: [UInt8] = []
    private var profiles: [BackendProfile] = []
    var costs = BackendCosts()
    /// How often an engine has become available or unavailable.
    var changes: UInt64 = 0
    /// Where and why the latest attempt of each task was placed, by row.
    private var placements: [BackendPlacement] = []

    // MARK: During one choice

    /// The placement of the task for which a worker is being chosen.
    var next = BackendPlacement()
    /// Whether the task is left in its queue although a worker has room, because waiting is faster.
    var isWaiting = false
    /// When such a task is reconsidered, even if nothing has ended by then.
    var reconsiderAt = Instant.distantFuture

    subscript(backend: UInt8) -> BackendRecord {
        @inline(__always) get { rows[Int(backend)] }
        @inline(__always) _modify { yield &rows[Int(backend)] }
    }

    // MARK: Requirements

    /// The engine that tasks with this requirement ask for, or `native`.
    func named(by requirement: RequirementID) -> UInt8 {
        let base = profile(requirement).base
        let asked = base == .none ? requirement : base
        return asked < named.count ? named[Int(asked)] : Self.native
    }

    func profile(_ requirement: RequirementID) -> BackendProfile {
        requirement < profiles.count ? profiles[Int(requirement)] : BackendProfile()
    }

    mutating func define(_ requirement: RequirementID, _ profile: BackendProfile) {
        while profiles.count <= Int(requirement) { profiles.append(BackendProfile()) }
        let substitute = profiles[Int(requirement)].substitute
        profiles[Int(requirement)] = profile
        if profile.substitute == .none { profiles[Int(requirement)].substitute = substitute }
    }

    /// More than the number of any refinement, and of any base that has a substitute.
    var requirementCount: Int { profiles.count }

    /// The number of the refinement will be used for another one.
    mutating func forget(_ requirement: RequirementID) { profiles[Int(requirement)] = BackendProfile() }

    /// The engine exists, and these bases name it.
    mutating func know(_ backend: UInt8, namedBy bases: [RequirementID]) {
        precondition(backend > 0 && backend <= Limits.backendsMax, "a backend within Limits.backendsMax")
        isInUse = true
        self[backend].isKnown = true
        for base in bases {
            while named.count <= Int(base) { named.append(Self.native) }
            named[Int(base)] = backend
        }
    }

    /// The number of the function will be used for another one.
    mutating func forgetFailures(of function: FunctionKey) {
        for index in rows.indices { rows[index].circuit.forget(function) }
    }

    func suited(to kind: WorkKind) -> UInt8 { suited[Int(kind.rawValue)] }
    mutating func prefer(_ backend: UInt8, for kind: WorkKind) { suited[Int(kind.rawValue)] = backend }

    // MARK: Placements

    func placement(of task: TaskRow) -> BackendPlacement {
        task < placements.count ? placements[Int(task)] : BackendPlacement()
    }

    mutating func keep(_ placement: BackendPlacement, of task: TaskRow) {
        while placements.count <= Int(task) { placements.append(BackendPlacement()) }
        placements[Int(task)] = placement
    }

    /// When a choice must be reconsidered, or an engine has rested for long enough.
    var wakeUp: Instant {
        if !isInUse { return .distantFuture }
        var wakeUp = reconsiderAt
        for row in rows where row.workers > 0 { wakeUp = min(wakeUp, row.circuit.wakeUp) }
        return wakeUp
    }
}

struct BackendRecord: BitwiseCopyable {
    /// Whether it has ever joined, or is expected to.
    var isKnown = false
    /// How long it may take to join for the first time; nil once it has.
    var startGrace: Interval?
    /// The workers that accept tasks.
    var workers: UInt32 = 0
    /// The attempts that its workers hold. Without meaning for `native`, which may have had some before the
    /// first engine joined.
    var held: UInt32 = 0
    /// Since when nobody accepts its tasks, or its circuit is not closed; `distantFuture` if it is available.
    var awaySince = Instant.distantFuture
    /// When it last got an attempt, or reported the end of one.
    var movedAt = Instant.origin
    var circuit = Circuit()
    /// The time that an attempt takes in addition to its run: messages, and the engine's own queue.
    var overhead = MeanTime()
    /// Attempts that have ended on workers that are gone, and all that it has lost.
    var ended: UInt64 = 0
    var failures: UInt64 = 0

    /// Whether it may get a task that asks for it, or that nobody else can run.
    var isUsable: Bool { circuit.isPassable }
    /// Whether it may get a task that others could run too.
    var isEligible: Bool { circuit.isPassable && (circuit.state == .halfOpen || held < circuit.allowed) }
}

/// What a requirement means for the choice of a backend.
struct BackendProfile: BitwiseCopyable {
    /// The base of a refinement; none for a base.
    var base = RequirementID.none
    var kind = WorkKind.unknown
    /// Whether only the cluster's own workers may run the task.
    var isNative = false
    /// For tasks that were moved here because their engine was away: the base that names the engine.
    var requestedBase = RequirementID.none
    /// The requirement that its tasks get when their engine has been away for too long; none if they are
    /// refused instead.
    var substitute = RequirementID.none
}

/// Where and why an attempt was placed.
struct BackendPlacement: BitwiseCopyable {
    var choice = BackendChoice.native
    /// Whether its worker had a free slot, so that the turnaround shows the overhead of the backend.
    var isDirect = false
    /// The time that it was expected to take, in microseconds; 0 if that was unknown.
    var estimate: UInt32 = 0
}

/// A set of backends, by their numbers.
struct BackendSet: BitwiseCopyable, Equatable {
    private(set) var bits: UInt16 = 0

    static let all = BackendSet(bits: .max)

    init() {}
    private init(bits: UInt16) { self.bits = bits }
    init(_ backend: UInt8) { bits = 1 << UInt16(backend) }

    var isEmpty: Bool { bits == 0 }
    var isSingle: Bool { bits.nonzeroBitCount == 1 }
    /// The lowest number. The set must not be empty.
    var first: UInt8 { UInt8(bits.trailingZeroBitCount) }

    @inline(__always) func contains(_ backend: UInt8) -> Bool { bits >> UInt16(backend) & 1 == 1 }
    mutating func insert(_ backend: UInt8) { bits |= 1 << UInt16(backend) }
    mutating func remove(_ backend: UInt8) { bits &= ~(1 << UInt16(backend)) }

    mutating func popFirst() -> UInt8? {
        if bits == 0 { return nil }
        defer { bits &= bits - 1 }
        return first
    }
}
