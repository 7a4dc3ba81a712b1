// The fourth simulated world: the schedulers, store, workers and faults of the world of failovers, with
// clients that use services. A service takes part with a `ServiceWorkload`.
//
// In each wave, clients and faults act at random. Then the faults end, a new client collects what is left,
// and everything that was confirmed must have its effect. After that, the services keep nothing.

import Broker
import SchedulerCore
import SchedulerServer
import Services
import TaskModel
import Wire

/// Uses one service, and checks what it promises. Each wave has a new one.
protocol ServiceWorkload: AnyObject {
    /// Does something at random.
    func act(as user: ServiceUser)
    /// The store has got a change of any service.
    func stored(_ change: Change, of service: String)
    /// A worker starts a task of any job. Returns whether it succeeds; nil if it is not of this workload.
    func starts(_ task: TaskID, argument: UInt64) -> Bool?
    /// The faults have ended.
    func collect(as user: ServiceUser)
    /// Describes what still has to happen; nil if nothing does.
    var debt: String? { get }
    /// Removes what the service would otherwise keep.
    func clear(as user: ServiceUser)
}

extension ServiceWorkload {
    func stored(_ change: Change, of service: String) {}
    func starts(_ task: TaskID, argument: UInt64) -> Bool? { nil }
    func collect(as user: ServiceUser) {}
    var debt: String? { nil }
    func clear(as user: ServiceUser) {}
}

final class ServiceWorld: FailoverWorld {
    private(set) lazy var referee = ServiceAuditor(world: self)
    private(set) var workloads: [any ServiceWorkload] = []
    private(set) var serviceSituations = Tally<ServiceSituation>()
    private var callers: [ServiceClient] = []
    /// The workloads that act now. A wave with few of them tries each harder.
    private var active: [any ServiceWorkload] = []

    /// Whether the leader steps down when the next task has made its calls.
    private var aimsAtTask = false

    /// Whether tasks that no worker can run are refused: at once, or after a while.
    private var refusesTasks: Bool { options.seed % 4 == 0 }

    private func makeWorkloads() -> [any ServiceWorkload] {
        [
            QueueWorkload(self), TopicWorkload(self), LockWorkload(self), CounterWorkload(self),
            ScheduleWorkload(self), JobWorkload(self),
        ]
    }

    func met(_ situation: ServiceSituation) { serviceSituations.count(situation) }

    /// How long a client takes for something. That is often long enough for a failover.
    func aWhile() -> Interval {
        upTo(random.element(of: [.milliseconds(2), setting.waveLength, .seconds(8)]))
    }

    /// The options of a job, which may ask for more gpus than any worker has.
    func jobOptions() -> NeutralValue {
        guard refusesTasks, random.happens(400) else { return .null }
        var writer = ByteWriter()
        writer.uint32(1)
        writer.fields([Field("resource.gpu", .unsigned(8_000))])
        return .bytes(writer.bytes)
    }

    // MARK: The world of failovers

    override var witness: any FailoverWitness { referee }

    override func configure(_ configuration: inout SchedulerConfiguration) {
        configuration.services = { brokerServices() }
        // As for the links of this world, where only the end of a connection stands for that of a lease.
        configuration.clientLease = Limits.returnTimeMax * 2
        if refusesTasks {
            configuration.core.unservableGrace = options.seed % 8 == 0 ? .zero : .seconds(1)
            configuration.core.restoredGrace = .seconds(5)
        }
        if setting.hasLittleRoom { configuration.serviceBytesMax = 6_000 }
    }

    override func addWork() {
        for _ in 0..<random.number(1...4) { act(as: ServiceUser(client: anyClient())) }
    }

    override func cutOffClient() {
        addWork()
        plan(within: roundTrip) { [unowned self] in
            anyClient().cutOff(for: random.happens(600) ? upTo(.seconds(10)) : nil)
        }
    }

    /// Faults at random times seldom meet calls that are on their way.
    override func hit(_ scheduler: Candidate) {
        addWork()
        plan(within: roundTrip) { super.hit(scheduler) }
    }

    private var roundTrip: Interval { setting.linkDelayMax * 3 + setting.storeDelayMax * 2 }

    // MARK: The run

    override func play() {
        startNodes()
        for _ in 0..<2 { playServiceWave() }
        for client in callers { client.leave() }
        run(for: Limits.returnTimeMax * 2 + setting.retention * 2 + .seconds(5))
        expect(leader != nil, "nobody leads in the end")
        leader?.checkEmpty()
        for worker in workers { worker.checkEmpty() }
    }

    private func playServiceWave() {
        note("a wave begins")
        while callers.count(where: { !$0.hasLeft }) < 3 { addClient() }
        run(for: .seconds(2))
        workloads = makeWorkloads()
        active = workloads.filter { _ in random.happens(500) }
        for _ in 0..<random.number(5...25) {
            plan(within: setting.waveLength) { [unowned self] in addWork() }
        }
        if random.happens(300) { plan(within: setting.waveLength) { [unowned self] in anyClient().leave() } }
        if options.faults == .heavy, random.happens(500) {
            plan(within: setting.waveLength) { [unowned self] in cutOffClient() }
        }
        aimsAtTask = options.faults == .heavy && random.happens(500)
        runWithFaults()
        active = []
        let collector = ServiceUser(client: addClient(isDurable: true))
        for workload in workloads { workload.collect(as: collector) }
        run { workloads.lazy.compactMap(\.debt).first }
        for workload in workloads { workload.clear(as: collector) }
        run {
            if let call = callers.lazy.compactMap(\.unanswered).first { return "\(call) is never answered" }
            return leader?.serviceBytes == 0 ? nil : "the services keep \(leader?.serviceBytes ?? -1) bytes"
        }
        leader?.compareWithReplay()
    }

    /// A client that was lost just before a takeover is awaited, and one slot may have to run all tasks.
    private func run(untilNo debt: () -> String?) {
        for _ in 0..<200 where violation == nil {
            run(for: .seconds(5))
            if debt() == nil { return }
        }
        expect(false, debt() ?? "")
    }

    /// A task may use services as well.
    func started(_ attempt: WatchedAttempt) {
        if active.isEmpty { return }
        if aimsAtTask {
            aimsAtTask = false
            for _ in 0..<4 { act(as: ServiceUser(client: anyClient(), attempt: attempt)) }
            plan(after: roundTrip) { [unowned self] in if let leader { leader.stepDown(for: aWhile()) } }
        }
        guard random.happens(300) else { return }
        plan(within: setting.runTimeMax) { [unowned self] in
            if attempt.isRunning { act(as: ServiceUser(client: anyClient(), attempt: attempt)) }
        }
    }

    private func act(as user: ServiceUser) {
        if !active.isEmpty { random.element(of: active).act(as: user) }
    }

    private func anyClient() -> ServiceClient {
        let present = callers.filter { !$0.hasLeft }
        return present.count < 2 ? addClient() : random.element(of: present)
    }

    @discardableResult private func addClient(isDurable: Bool? = nil) -> ServiceClient {
        let client = ServiceClient(isDurable: isDurable ?? random.happens(850), world: self)
        callers.append(client)
        return client
    }
}
