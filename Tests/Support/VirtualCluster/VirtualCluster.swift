// Clients and workers in virtual time, around the production cores of the scheduler and of its directory of
// objects.
//
// Nothing fails here, and no guarantees are checked; `Simulation` does that. This kit shows how good the
// decisions are: how long graphs take, how much time each session gets, and where tasks run.

import HeapModule
import ObjectCore
package import SchedulerCore
package import TaskModel

package struct VirtualCluster: ~Copyable {
    private struct Work: BitwiseCopyable {
        let id: TaskID
        let run: Interval
        let bytes: UInt32

        /// Nil if its value is not large enough for the stores.
        var object: ObjectID? { bytes > Limits.objectBytesMin ? ObjectID(task: id, number: 0) : nil }
    }

    /// The session of the first worker. The others follow.
    private static var firstWorker: UInt64 { 0xe000 }

    /// What a session has used.
    package struct Usage {
        package var ran = Interval.zero
        package var finished = 0
    }

    package private(set) var scheduler: Scheduler
    package private(set) var now = Instant.origin
    package private(set) var usage: [SessionID: Usage] = [:]
    /// When tasks ended.
    package private(set) var ends: [TaskID: Instant] = [:]
    /// The real time that the core has used, to which this kit adds a little.
    package private(set) var coreTime = Duration.zero
    /// The number of ready tasks.
    package var ready: Int { scheduler.status().ready }
    package private(set) var network: VirtualNetwork
    /// In the order in which they were opened, which is that of their handles.
    package var workers: [VirtualWorker] = []
    private var works: [TaskHandle: Work] = [:]
    private var unfinished = 0
    private var sequences: [UInt64] = []
    private var events = Heap<VirtualEvent>()
    private var planned: UInt64 = 0
    private var actions: [Action] = []
    private var recorded: UInt64 = 0
    private var directory = Directory()
    private var directoryActions: [DirectoryAction] = []
    /// The tasks whose values are in the directory.
    private var owners: [ObjectID: TaskHandle] = [:]
    /// The values for the next `assign`.
    private var supplied: [(value: TaskHandle, route: ValueRoute)] = []

    package init(_ settings: SchedulerSettings = SchedulerSettings(), network: VirtualNetwork = .instant) {
        scheduler = Scheduler(settings)
        self.network = network
    }

    // MARK: Clients and workers

    /// - Parameters:
    ///   - backend: the number of the engine that the worker represents; 0 for the cluster's own workers.
    ///   - byChoice: the tasks that an engine may run although they do not ask for it.
    package mutating func openWorker(
        slots: Int, provides: [RequirementID] = [RequirementID(0)], backend: UInt8 = 0,
        byChoice: [RequirementID] = []
    ) {
        let id = store(of: workers.count)
        let handle = scheduler.openWorker(
            id, slots: UInt32(slots), provides: provides, backend: backend, byChoice: byChoice,
            storeBytes: .max)
        tellDirectory(.joined(id, .remote, memoryMax: .max))
        precondition(Int(handle.index) == workers.count)
        workers.append(VirtualWorker(handle: handle, slots: slots))
        network.join()
    }

    package mutating func openSession() -> SessionHandle {
        sequences.append(0)
        return scheduler.openSession(
            SessionID(UInt64(sequences.count)), tasksMax: 2_000_000, incarnation: 1, into: &actions)
    }

    /// Tells the scheduler what a requirement means.
    package mutating func refine(_ requirement: RequirementID, _ demand: Demand) {
        scheduler.refine(requirement, demand)
    }

    /// Submits `count` equal tasks. Their client releases them when they have ended. Returns the last one.
    ///
    /// - Parameters:
    ///   - run: how long each runs.
    ///   - bytes: the size of its value.
    @discardableResult
    package mutating func submit(
        _ session: SessionHandle, _ count: Int = 1, run: Interval, bytes: UInt32 = 0, function: UInt32 = 0,
        needs: RequirementID = RequirementID(0), options: TaskOptions = TaskOptions(),
        dependencies: [UInt64] = []
    ) -> TaskID {
        let begun = ContinuousClock.now
        let id = scheduler.id(of: session)
        let place = Int(id.rawValue) - 1
        for _ in 0..<count {
            sequences[place] += 1
            let admission = scheduler.submit(
                session, sequence: sequences[place], function: FunctionKey(function), requirement: needs,
                options: options, dependencies: dependencies, now: now, into: &actions)
            guard case .admitted(let task) = admission else { preconditionFailure("\(admission)") }
            works[task] = Work(id: TaskID(session: id, sequence: sequences[place]), run: run, bytes: bytes)
        }
        unfinished += count
        coreTime += ContinuousClock.now - begun
        return TaskID(session: id, sequence: sequences[place])
    }

    /// The client does not need the value of this task, only dependent tasks do.
    package mutating func release(_ task: TaskID) {
        guard let session = scheduler.session(task.session) else { return }
        scheduler.absorb(.released(session, first: task.sequence, count: 1), now: now, into: &actions)
    }

    // MARK: Time

    /// Lets this much time pass.
    package mutating func run(for interval: Interval) {
        let end = now + interval
        decide()
        while let next = nextInstant, next <= end { advance(to: next) }
        now = end
    }

    /// Runs until all tasks have ended. Returns how long that took.
    @discardableResult
    package mutating func finish() -> Interval {
        let start = now
        decide()
        while unfinished > 0 {
            guard let next = nextInstant else { preconditionFailure("\(unfinished) tasks never end") }
            advance(to: next)
        }
        return now - start
    }

    private var nextInstant: Instant? {
        guard let wakeUp = scheduler.wakeUp else { return events.min?.at }
        return max(now, min(wakeUp, events.min?.at ?? wakeUp))
    }

    private mutating func advance(to instant: Instant) {
        now = instant
        while let event = events.min, event.at <= now {
            events.removeMin()
            handle(event)
        }
        decide()
    }

    private mutating func plan(
        _ kind: VirtualEvent.Kind, of attempt: VirtualAttempt, on worker: Int, at: Instant
    ) {
        planned += 1
        events.insert(VirtualEvent(at: at, number: planned, kind: kind, attempt: attempt, worker: worker))
    }

    // MARK: The scheduler

    private mutating func timed(_ body: (inout VirtualCluster) -> Void) {
        let begun = ContinuousClock.now
        body(&self)
        coreTime += ContinuousClock.now - begun
    }

    private mutating func decide() {
        if directory.wakeUp <= now { runDirectory() }
        timed {
            $0.perform()
            $0.scheduler.decide(now: $0.now, into: &$0.actions)
            $0.perform()
        }
    }

    private mutating func perform() {
        while !actions.isEmpty {
            let batch = actions
            actions.removeAll(keepingCapacity: true)
            var last = recorded
            for action in batch { perform(action, &last) }
            guard last > recorded else { continue }
            recorded = last
            scheduler.absorb(.recorded(upTo: last), now: now, into: &actions)
        }
    }

    private mutating func perform(_ action: Action, _ last: inout UInt64) {
        switch action {
        case .record(let number, _): last = number
        case .supply(let value, let route, _): supplied.append((value, route))
        case .assign(let task, let number, let handle, let rank, _):
            assign(VirtualAttempt(task: task, number: number, rank: rank), to: Int(handle.index))
            supplied.removeAll(keepingCapacity: true)
        case .retract(let task, let number, let handle):
            let attempt = VirtualAttempt(task: task, number: number)
            let arrival = network.send(0, toWorker: Int(handle.index), at: now)
            plan(.asked, of: attempt, on: Int(handle.index), at: arrival)
        case .dropValue(let task, let handle):
            let arrival = network.send(0, toWorker: Int(handle.index), at: now)
            plan(.dropped, of: VirtualAttempt(task: task, number: 0), on: Int(handle.index), at: arrival)
        case .deliver(let task): if let id = works[task]?.id { release(id) }
        case .forget(let task):
            guard let object = works.removeValue(forKey: task)?.object else { return }
            if owners.removeValue(forKey: object) != nil { tellDirectory(.removed(object)) }
        case .accept, .stop, .conclude, .notifyStarted, .forgetSession, .drain, .blame, .freeSlot, .runInside,
            .recompute, .discardValue, .deliverLoss:
            break
        }
    }

    private mutating func assign(_ attempt: VirtualAttempt, to worker: Int) {
        var attempt = attempt
        var bytes: UInt64 = 0
        for (value, route) in supplied {
            switch route {
            case .reference: if let object = works[value]?.object { attempt.objects.append(object) }
            case .fromAttempt: attempt.predecessor = value
            case .ahead, .withTask: bytes += UInt64(works[value]?.bytes ?? 0)
            }
        }
        let arrival = network.send(bytes, toWorker: worker, at: now) + workers[worker].delay
        plan(.arrived, of: attempt, on: worker, at: arrival)
    }

    // MARK: The workers

    private mutating func handle(_ event: VirtualEvent) {
        let (worker, attempt) = (event.worker, event.attempt)
        let handle = workers[worker].handle
        switch event.kind {
        case .arrived:
            guard workers[worker].take(attempt) else { return giveBack([attempt], from: worker) }
            for object in workers[worker].request(for: attempt) {
                plan(.noticed(.requested(object)), of: attempt, on: worker, at: now + network.latency)
            }
            start(worker)
        case .fetched(let object):
            workers[worker].objects.insert(object)
            plan(.noticed(.stored(object, isKept: false)), of: attempt, on: worker, at: now + network.latency)
            start(worker)
        case .noticed(let notice): tellDirectory(.noticed(notice, by: store(of: worker)))
        case .ended:
            if let object = works[attempt.task]?.object { workers[worker].objects.insert(object) }
            workers[worker].end(attempt)
            start(worker)
            report(attempt, of: worker)
        case .asked:
            giveBack(workers[worker].giveBack(attempt), from: worker)
        case .dropped: workers[worker].drop(attempt.task)
        case .started:
            absorb(.attemptStarted(attempt.task, attempt: attempt.number, by: handle))
        case .returned:
            absorb(.attemptReturned(attempt.task, attempt: attempt.number, by: handle))
        case .reported(let isHeld): conclude(attempt, of: worker, isHeld: isHeld)
        }
    }

    private mutating func giveBack(_ attempts: [VirtualAttempt], from worker: Int) {
        for attempt in attempts {
            plan(.returned, of: attempt, on: worker, at: network.send(0, fromWorker: worker, at: now))
        }
    }

    private mutating func absorb(_ event: Event) {
        timed { $0.scheduler.absorb(event, now: $0.now, into: &$0.actions) }
    }

    private func runTime(of task: TaskHandle, on worker: Int) -> Interval {
        workers[worker].run ?? works[task]?.run ?? .zero
    }

    private mutating func start(_ worker: Int) {
        while let attempt = workers[worker].startNext() {
            let run = runTime(of: attempt.task, on: worker)
            plan(.ended, of: attempt, on: worker, at: now + run)
            guard run > Limits.startedReportAfter else { continue }
            plan(.started, of: attempt, on: worker, at: now + Limits.startedReportAfter + network.latency)
        }
    }

    private mutating func report(_ attempt: VirtualAttempt, of worker: Int) {
        let bytes = works[attempt.task].map { $0.object == nil ? UInt64($0.bytes) : 0 } ?? 0
        let isHeld = workers[worker].hold(attempt.task, bytes)
        let arrival = network.send(bytes, fromWorker: worker, at: now)
        plan(.reported(isHeld: isHeld), of: attempt, on: worker, at: arrival)
    }

    private mutating func conclude(_ attempt: VirtualAttempt, of worker: Int, isHeld: Bool) {
        let run = runTime(of: attempt.task, on: worker)
        let id = scheduler.id(of: attempt.task)
        usage[id.session, default: Usage()].ran = usage[id.session, default: Usage()].ran + run
        usage[id.session, default: Usage()].finished += 1
        ends[id] = now
        unfinished -= 1
        let report = AttemptReport(
            task: attempt.task, attempt: attempt.number, worker: workers[worker].handle, status: .value,
            reason: .none, codec: .pickle, ranMicroseconds: run.wireMicroseconds,
            valueBytes: works[attempt.task]?.bytes ?? 0, isHeld: isHeld)
        let object = works[attempt.task]?.object
        let begun = ContinuousClock.now
        let verdict = scheduler.finish(
            report, storage: object == nil ? .outcome : .stored, now: now, into: &actions)
        coreTime += ContinuousClock.now - begun
        precondition(verdict == .committed, "each attempt is reported once")
        guard let object else { return }
        owners[object] = attempt.task
        // Nothing fails here, so one copy is enough.
        let protection = Protection(replicas: 1, isRecomputable: true)
        tellDirectory(
            .added(SizedObject(object, bytes: Int(report.valueBytes)), by: store(of: worker), protection))
        absorb(.value(.copied(attempt.task, to: report.worker)))
    }

    // MARK: The stores

    private func store(of worker: Int) -> SessionID { SessionID(Self.firstWorker + UInt64(worker)) }
    private func worker(of store: SessionID) -> Int { Int(store.rawValue - Self.firstWorker) }

    private mutating func tellDirectory(_ event: DirectoryEvent) {
        directory.absorb(event, now: now, into: &directoryActions)
    }

    private mutating func runDirectory() {
        directory.decide(now: now, into: &directoryActions)
        let batch = directoryActions
        directoryActions.removeAll(keepingCapacity: true)
        for action in batch {
            switch action {
            case .command(.serve(let transfer), let holder):
                guard let task = owners[transfer.object], let bytes = works[task]?.bytes else { continue }
                let receiver = worker(of: transfer.receiver)
                let arrival = network.copy(UInt64(bytes), from: worker(of: holder), to: receiver, at: now)
                plan(
                    .fetched(transfer.object), of: VirtualAttempt(task: task, number: 0), on: receiver,
                    at: arrival)
            case .addHolder(let object, let store):
                guard let task = owners[object] else { continue }
                absorb(.value(.copied(task, to: workers[worker(of: store)].handle)))
            case .command, .removeHolder, .reportLoss: break
            }
        }
    }
}
