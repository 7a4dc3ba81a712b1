import Broker
import ObjectStore
import SchedulerCore
import SchedulerServer
import Services
import TaskModel
import Wire
import WorkerCore
import WorkerServer

/// Uses one service, and checks what it promises. Each wave has a new one.
protocol ServiceWorkload: AnyObject {
    var owner: ServicesWorkload { get }
    /// Does something at random.
    func act(as user: ServiceUser)
    /// The store has got a change of any service.
    func stored(_ change: Change, of service: String)
    /// A worker starts a task of any job. Returns whether it succeeds; nil if it is not of this workload.
    func starts(_ task: TaskID, argument: UInt64) -> Bool?
    /// Returns whether it decides itself when and how this run ends.
    func plays(_ run: Run, argument: UInt64) -> Bool
    /// The faults have ended.
    func collect(as user: ServiceUser)
    /// Describes what still has to happen; nil if nothing does.
    var debt: String? { get }
    /// Removes what the service would otherwise keep.
    func clear(as user: ServiceUser)
}

extension ServiceWorkload {
    var world: World { owner.world }
    func stored(_ change: Change, of service: String) {}
    func starts(_ task: TaskID, argument: UInt64) -> Bool? { nil }
    func plays(_ run: Run, argument: UInt64) -> Bool { false }
    func collect(as user: ServiceUser) {}
    var debt: String? { nil }
    func clear(as user: ServiceUser) {}
}

/// Clients and tasks that use the services, while one leader after the other fails. A service takes part with
/// a `ServiceWorkload`. After each wave, a new client collects what is left, and everything that was
/// confirmed must have its effect. After that, the services keep nothing.
final class ServicesWorkload: Workload {
    private(set) lazy var auditor = ServiceAuditor(self)
    private(set) var parts: [any ServiceWorkload] = []
    private(set) var clients: [ServiceClient] = []
    /// The tasks of jobs that end with a snooze.
    var snoozes: [TaskID: Interval] = [:]
    /// The services that are used now. A wave with few of them tries each harder.
    private var active: [any ServiceWorkload] = []
    /// Whether the leader steps down when the next task has made its calls.
    private var aimsAtTask = false
    /// Whether tasks that no worker can run are refused: at once, or after a while.
    private var refusesTasks: Bool { isAlone && world.options.seed % 4 == 0 }

    override init(_ world: World) {
        super.init(world)
        world.setting.waves = 2
        world.setting.waveFaults += Fault.ofFailovers + [.clientCutOff, .clientCutOff, .clientCrash]
        world.setting.scheduler.services = { brokerServices() }
        // A new leader then takes nothing from a client without the auditor hearing of it.
        world.setting.scheduler.clientLease = Limits.returnTimeMax * 2
        if world.setting.hasLittleRoom { world.setting.scheduler.serviceBytesMax = 6_000 }
        guard refusesTasks else { return }
        world.setting.scheduler.core.unservableGrace = world.options.seed % 8 == 0 ? .zero : .seconds(1)
        world.setting.scheduler.core.restoredGrace = .seconds(5)
    }

    /// How long a client takes for something. That is often long enough for a failover.
    func aWhile() -> Interval {
        world.upTo(world.random.element(of: [.milliseconds(2), world.setting.waveLength, .seconds(8)]))
    }

    /// The options of a job, which may ask for more gpus than any worker has.
    func jobOptions() -> NeutralValue {
        guard refusesTasks, world.random.happens(400) else { return .null }
        var writer = ByteWriter()
        writer.uint32(1)
        writer.fields([Field("resource.gpu", .unsigned(8_000))])
        return .bytes(writer.bytes)
    }

    // MARK: The phases

    override func beginWave() {
        while clients.count(where: { !$0.hasLeft }) < 3 { _ = addClient() }
        world.run(for: .seconds(2))
        parts = [
            QueueWorkload(self), TopicWorkload(self), LockWorkload(self), CounterWorkload(self),
            ScheduleWorkload(self), JobWorkload(self), StepWorkload(self),
        ]
        active = parts.filter { _ in world.random.happens(500) }
        for _ in 0..<world.random.number(5...25) { world.plan(within: world.setting.waveLength, addWork) }
        if world.random.happens(300) {
            world.plan(within: world.setting.waveLength) { [self] in anyClient().leave() }
        }
        aimsAtTask = world.options.faults == .heavy && world.random.happens(500)
    }

    override func addWork() { for _ in 0..<world.random.number(1...4) { act() } }

    override func endWave() { active = [] }

    override func settle() {
        let collector = ServiceUser(client: addClient(isDurable: true))
        for part in parts { part.collect(as: collector) }
        world.run(for: .seconds(5))
        world.run { parts.lazy.compactMap(\.debt).first }
        for part in parts { part.clear(as: collector) }
        world.run {
            if let call = clients.lazy.compactMap(\.unanswered).first { return "\(call) is not answered" }
            return world.leader?.term.loop.serviceBytes == 0 ? nil : "the services still keep something"
        }
        world.run(for: .seconds(2))
    }

    private func act(inside attempt: WatchedAttempt? = nil) {
        if !active.isEmpty {
            world.random.element(of: active).act(as: ServiceUser(client: anyClient(), attempt: attempt))
        }
    }

    func anyClient() -> ServiceClient {
        let present = clients.filter { !$0.hasLeft }
        return present.count < 2 ? addClient() : world.random.element(of: present)
    }

    private func addClient(isDurable: Bool? = nil) -> ServiceClient {
        let client = ServiceClient(isDurable: isDurable ?? world.random.happens(850), of: self)
        clients.append(client)
        return client
    }

    // MARK: Functions

    /// A task may use services as well.
    override func begin(_ run: Run) {
        let (attempt, succeeds) = auditor.starts(run)
        run.isStubborn = world.random.happens(300)
        let argument = run.attempt.payloads[0].value?.number ?? 0
        if parts.contains(where: { $0.plays(run, argument: argument) }) { return }
        run.after(world.upTo(world.setting.runTimeMax)) { [self] in
            if let delay = snoozes[run.id.task] { return run.snooze(for: delay) }
            run.finish(succeeds ? .value : .exception, .none, succeeds ? StoredValue(number: 0) : nil)
        }
        guard let attempt, !active.isEmpty else { return }
        if exchange(&aimsAtTask, with: false) {
            for _ in 0..<4 { act(inside: attempt) }
            world.plan(after: world.setting.roundTrip) { [self] in world.leader?.stepDown(for: aWhile()) }
        }
        if world.random.happens(300) {
            run.after(world.upTo(world.setting.runTimeMax)) { [self] in act(inside: attempt) }
        }
    }

    // MARK: Observations

    override func observe(_ step: SchedulerStep, at scheduler: SchedulerNode) {
        switch step {
        case .lost(let session, _), .closes(let session, _): auditor.givesUp(session)
        case .adopted(let attempt, let worker):
            auditor.adopted(attempt, by: worker, in: scheduler.lease?.epoch ?? 0)
        case _: return
        }
    }

    override func observe(_ step: StoreStep) {
        switch step {
        case .begins: auditor.leadsSince = world.now
        case .stored(let entry): auditor.stored(entry)
        case .replaces(let snapshot): auditor.stored(snapshot: snapshot)
        case .appended, .synced: return
        }
    }

    override func observe(_ event: WorkerEvent, at worker: WorkerNode) {
        guard case .step(.admitted(let attempt, _)) = event,
            world.workload(of: attempt.order.id.task.session) === self
        else { return }
        auditor.admitted(attempt.order.id, on: worker)
    }
}
