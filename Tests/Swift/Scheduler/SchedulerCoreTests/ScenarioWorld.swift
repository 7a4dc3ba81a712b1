import SchedulerCore
import TaskModel
import TestSupport

/// Runs a scheduler with text commands and describes its actions as text. This is the language of
/// `Scenarios`.
///
/// Tasks are named `c1:3` (session and sequence number), the conversion of that task's value `c1:3'`, and its
/// recomputation `c1:3*`. Commands that change a setting come first. The store confirms each record
/// immediately, and without printing it, until the command `store manual`.
struct ScenarioWorld: ~Copyable {
    private var settings = SchedulerSettings()
    var scheduler = Scheduler()
    var now = Instant.origin
    var actions: [Action] = []
    var output: [String] = []
    private var sessions: [String: SessionHandle] = [:]
    private var workers: [String: WorkerHandle] = [:]
    var names: [SessionID: String] = [:]
    var taskNames: [TaskHandle: String] = [:]
    var requirements: [String] = []
    private var functions: [String] = []
    private var labels: [String] = []
    var storeIsManual = false
    private var recordedUpTo: UInt64 = 0
    /// The values for the next `assign`.
    var supplied: [String] = []

    /// Runs one command. Returns what it printed.
    mutating func run(_ line: String) throws -> [String] {
        output = []
        let command = try Command(line)
        try perform(command)
        settle()
        if let violation = scheduler.checkInvariants() { output.append("VIOLATION: \(violation)") }
        return output
    }

    private mutating func perform(_ command: Command) throws {
        switch command.verb {
        case "session", "close", "worker", "lose", "cut", "back", "drain", "draining", "pause", "unpause",
            "stall":
            try performMembership(command)
        case "submit":
            try submit(command)
        case "finish":
            try finish(command)
        case "start", "return", "block", "resume":
            try performAttempt(command)
        case "cancel":
            let task = try handle(command.first())
            let scope: CancelScope =
                command.has("running")
                ? .evenIfRunning : command.has("waiting") ? .unlessRunning : .unlessBegun
            scheduler.absorb(.cancelRequested(task, scope), now: now, into: &actions)
        case "release":
            let range = try command.range(1)
            let event = Event.released(
                try session(command.first()), first: range.lowerBound,
                count: range.upperBound - range.lowerBound + 1)
            scheduler.absorb(event, now: now, into: &actions)
        case "tick":
            if let interval = try command.interval(at: 0) { now = now + interval }
            scheduler.decide(now: now, into: &actions)
        case "drops", "room", "lineage", "strategy", "grace":
            try configure(command)
        case "put", "copied", "evicted", "lost", "want", "full", "stored":
            try performStored(command)
        case "announce", "uploading", "uploaded", "abort":
            try performUpload(command)
        case "store":
            storeIsManual = true
        case "demand", "instead", "starting", "ondemand", "prefer", "forget":
            try define(command)
        case "held":
            let counts = scheduler.heldValueCounts
            output.append("\(counts.values) values, \(counts.copies) copies")
        case "expect":
            scheduler.expect(
                ExpectedWorker(
                    resources: try resources(command, Resources()),
                    labels: words(command, "labels").map { label($0) }))
        case "report":
            let due = scheduler.reportDue(of: try handle(command.first()), now: now)
            output.append(due.map { "within \(($0 - now).nanoseconds / 1_000_000) ms" } ?? "at once")
        case "gathers":
            let task = try handle(command.first())
            output.append(scheduler.letWorkerGather(task, now: now) ? "yes" : "no")
        case "wakeup":
            output.append(scheduler.wakeUp.map { "at \($0.nanoseconds / 1_000_000) ms" } ?? "never")
        case "recorded":
            recordedUpTo = try command.number(0)
            scheduler.absorb(.recorded(upTo: recordedUpTo), now: now, into: &actions)
        case "wake":
            output.append(
                scheduler.wakeUp.map { "wakes at \($0.nanoseconds / 1_000_000) ms" } ?? "sleeps for ever")
        case "explain", "status", "workers", "tasks", "ended":
            try show(command)
        default:
            throw ScenarioError("unknown command \(command.verb)")
        }
    }

    mutating func absorb(_ event: Event) { scheduler.absorb(event, now: now, into: &actions) }

    private mutating func configure(_ command: Command) throws {
        switch command.verb {
        case "drops": settings.dropsPerTurnMax = Int(try command.number(0))
        case "room": settings.sentValueBytesMax = Int(try command.number(0))
        case "lineage": settings.lineageBytesMax = Int(try command.number(0))
        case "strategy":
            guard let strategy = PlacementStrategy(rawValue: try command.first()) else {
                throw ScenarioError("unknown strategy")
            }
            settings.strategy = strategy
        default:
            settings.unservableGrace = try command.first() == "never" ? nil : command.interval(at: 0)
        }
        scheduler = Scheduler(settings)
    }

    private mutating func define(_ command: Command) throws {
        switch command.verb {
        case "demand":
            let base = requirement(command.value("of") ?? "py")
            var demand = Demand(
                base: base, resources: try resources(command, .plain),
                labels: words(command, "labels").map { label($0) },
                avoids: words(command, "avoids").map { label($0) }, isSpread: command.has("spread"))
            demand.kind = kind(command.value("kind"))
            demand.isNative = command.has("native")
            demand.requestedBase = command.value("requested").map { requirement($0) }
            scheduler.refine(requirement(try command.first()), demand)
        case "instead":
            let substitute = requirement(command.value("use") ?? "py")
            absorb(.backend(.substituteDefined(requirement(try command.first()), substitute)))
        case "starting":
            let named = requirement(try command.first())
            absorb(.backend(.expected(1, namedBy: named, within: Limits.backendStartMax)))
        case "ondemand": absorb(.backend(.onDemand(requirement(try command.first()), within: .seconds(90))))
        case "forget":
            scheduler.absorb(
                .functionForgotten(function(try command.first())), now: now, into: &actions)
        default:
            absorb(.backend(.preferred(UInt8(try command.number(0)), for: kind(command.value("for")))))
        }
    }

    private mutating func performMembership(_ command: Command) throws {
        let name = try command.first()
        switch command.verb {
        case "session":
            let id = SessionID(UInt64(0xc000 + sessions.count))
            names[id] = name
            sessions[name] = scheduler.openSession(
                id, tasksMax: UInt32(command.value("tasks") ?? "1000") ?? 0, incarnation: 1, into: &actions)
        case "close":
            scheduler.absorb(.sessionClosed(try session(name)), now: now, into: &actions)
        case "worker":
            let id = SessionID(UInt64(0xe000 + workers.count))
            names[id] = name
            let slots = UInt32(command.value("slots") ?? "1") ?? 1
            workers[name] = scheduler.openWorker(
                id, slots: slots,
                provides: (command.value("provides") ?? "py").split(separator: ",").map {
                    requirement(String($0))
                }, resources: try resources(command, Resources(cpu: UInt64(slots) * 1_000)),
                labels: words(command, "labels").map { label($0) },
                backend: UInt8(command.value("backend") ?? "0") ?? 0,
                byChoice: words(command, "choice").map { requirement($0) },
                storeBytes: command.has("store") ? .max : nil)
        case "lose":
            let departure: Departure = command.has("gone") ? .gone : command.has("closed") ? .closed : .silent
            scheduler.absorb(.workerLeft(try worker(name), departure), now: now, into: &actions)
        case "cut":
            scheduler.absorb(.workerCutOff(try worker(name), since: now), now: now, into: &actions)
        case "back":
            scheduler.absorb(.workerRejoined(try worker(name)), now: now, into: &actions)
        case "pause", "unpause":
            let reason: PauseReasons = command.has("suspected") ? .suspected : .shortOfMemory
            let event: PauseEvent = command.verb == "pause" ? .began(reason) : .ended(reason)
            scheduler.absorb(.pause(try worker(name), event), now: now, into: &actions)
        case "stall":
            scheduler.absorb(.pause(try worker(name), .stalled), now: now, into: &actions)
        case "drain":
            scheduler.absorb(.drainRequested(try worker(name)), now: now, into: &actions)
        default:
            scheduler.absorb(.workerDraining(try worker(name)), now: now, into: &actions)
        }
    }

    private mutating func submit(_ command: Command) throws {
        let session = try session(command.first())
        var options = TaskOptions()
        options.retries = UInt16(command.value("retries") ?? "0") ?? 0
        options.idempotent = !command.has("once")
        options.needsNeutral = command.has("neutral")
        options.isNested = command.has("nested")
        options.priority = Int8(command.value("priority") ?? "0") ?? 0
        options.backoffMilliseconds = try command.milliseconds("backoff")
        options.backoffMaxMilliseconds = try command.milliseconds("backoffmax")
        options.deadlineMilliseconds = try command.milliseconds("deadline")
        let after = (command.value("after") ?? "").split(separator: ",").compactMap { UInt64($0) }
        for sequence in try command.range(1) {
            let admission = scheduler.submit(
                session, sequence: sequence, function: function(command.value("fn") ?? "f"),
                requirement: requirement(command.value("needs") ?? "py"), options: options,
                dependencies: after,
                now: now, into: &actions)
            switch admission {
            case .admitted(let task): taskNames[task] = "\(try command.first()):\(sequence)"
            case .duplicate: output.append("duplicate \(sequence)")
            case .refused(let reason): output.append("refused \(sequence): \(reason)")
            case .malformed(let reason): output.append("malformed \(sequence): \(reason)")
            }
        }
    }

    private mutating func finish(_ command: Command) throws {
        for name in try command.tasks(besides: ["final", "held", "inside", "stored"]) {
            let task = try handle(name)
            let status = OutcomeStatus.allNamed[command.value("as") ?? "value"]
            let reason = OutcomeReason.allNamed[command.value("reason") ?? "none"]
            let codec = Codec.allCases.first { "\($0)" == command.value("codec") ?? "pickle" }
            guard let status, let reason, let codec else {
                throw ScenarioError("unknown status, reason or codec")
            }
            let ran = try command.interval("ran") ?? .milliseconds(1)
            let report = AttemptReport(
                task: task, attempt: try attempt(task, command), worker: try holder(task, command),
                status: status,
                reason: reason, codec: codec, isRetryable: !command.has("final"),
                ranMicroseconds: ran.wireMicroseconds,
                valueBytes: UInt32(command.value("bytes") ?? "0") ?? 0, isHeld: command.has("held"))
            let original = scheduler.original(of: task) ?? task
            let storage = command.has("stored") ? storage(of: task) : .outcome
            let verdict =
                command.has("inside")
                ? scheduler.finishInside(report, now: now, into: &actions)
                : scheduler.finish(report, storage: storage, now: now, into: &actions)
            if verdict != .committed { output.append("\(name): \(verdict)") }
            if verdict == .committed, command.has("stored") { noteCopy(of: original, at: report.worker) }
        }
    }

    private mutating func performAttempt(_ command: Command) throws {
        for name in try command.tasks(besides: ["shallow"]) {
            let task = try handle(name)
            let (attempt, worker) = (try attempt(task, command), try holder(task, command))
            let awaited = try command.value("on").map { try handle($0) }
            let event: Event =
                switch command.verb {
                case "start": .attemptStarted(task, attempt: attempt, by: worker)
                case "block":
                    .taskBlocked(
                        task, attempt: attempt, on: awaited, canRunInside: !command.has("shallow"))
                case "resume": .taskResumed(task, attempt: attempt)
                default: .attemptReturned(task, attempt: attempt, by: worker)
                }
            scheduler.absorb(event, now: now, into: &actions)
        }
    }

    private mutating func show(_ command: Command) throws {
        switch command.verb {
        case "explain":
            let name = try command.first()
            output.append("\(name) \(scheduler.explain(try handle(name)).map { text($0) } ?? "unknown")")
        case "status":
            let status = scheduler.status()
            let delayed = status.delayed > 0 ? ", delayed \(status.delayed)" : ""
            output.append(
                "waiting \(status.waiting)\(delayed), ready \(status.ready), held \(status.held), "
                    + "kept \(status.kept), slots \(status.slots), stale \(status.counters.stale)")
        case "workers":
            var page: [WorkerSnapshot] = []
            scheduler.workers(into: &page)
            for worker in page {
                output.append(
                    "\(self.name(worker.worker)): held \(worker.held), started \(worker.started), "
                        + "finished \(worker.finished)\(worker.draining ? ", draining" : "")")
            }
        case "tasks":
            var page: [TaskSnapshot] = []
            _ = scheduler.tasks(from: 0, limit: 100, into: &page)
            for task in page {
                output.append("\(self.name(task.task)) \(task.phase), attempt \(task.attempt)")
            }
        default:
            var page: [EndedTask] = []
            scheduler.ended(limit: 100, into: &page)
            for task in page {
                let session = names[task.id.session] ?? "?"
                output.append(
                    "\(session):\(task.id.sequence) \(task.status) \(task.reason), attempt \(task.attempt)")
            }
        }
    }

    /// Prints the actions, and confirms records unless the script does that.
    private mutating func settle() {
        repeat {
            let batch = actions
            actions.removeAll()
            var last: UInt64 = 0
            for action in batch {
                if case .record(let number, _) = action { last = number }
                if let line = text(action) { output.append(line) }
            }
            guard !storeIsManual, last > recordedUpTo else { continue }
            recordedUpTo = last
            scheduler.absorb(.recorded(upTo: last), now: now, into: &actions)
        } while !actions.isEmpty
    }
}

// MARK: Names

extension ScenarioWorld {
    func session(_ name: String) throws -> SessionHandle {
        guard let handle = sessions[name] else { throw ScenarioError("unknown session \(name)") }
        return handle
    }

    func worker(_ name: String) throws -> WorkerHandle {
        guard let handle = workers[name] else { throw ScenarioError("unknown worker \(name)") }
        return handle
    }

    /// The latest task with this name, even if the scheduler does not know it any more.
    func handle(_ name: String) throws -> TaskHandle {
        let handles = taskNames.filter { $0.value == name }.map(\.key)
        guard let handle = handles.max(by: { $0.generation < $1.generation }) else {
            throw ScenarioError("unknown task \(name)")
        }
        return handle
    }

    func attempt(_ task: TaskHandle, _ command: Command) throws -> UInt32 {
        if let text = command.value("attempt"), let number = UInt32(text) { return number }
        return scheduler.snapshot(of: task)?.attempt ?? 0
    }

    func holder(_ task: TaskHandle, _ command: Command) throws -> WorkerHandle {
        if let name = command.value("by") { return try worker(name) }
        return scheduler.snapshot(of: task)?.worker ?? WorkerHandle(index: .max, generation: 0)
    }

    mutating func requirement(_ name: String) -> RequirementID {
        if let index = requirements.firstIndex(of: name) { return RequirementID(UInt32(index)) }
        requirements.append(name)
        return RequirementID(UInt32(requirements.count - 1))
    }

    private func kind(_ name: String?) -> WorkKind {
        WorkKind.allCases.first { "\($0)" == name } ?? .unknown
    }

    private func words(_ command: Command, _ key: String) -> [String] {
        (command.value(key) ?? "").split(separator: ",").map(String.init)
    }

    private mutating func label(_ name: String) -> UInt32 {
        if let index = labels.firstIndex(of: name) { return UInt32(index) }
        labels.append(name)
        return UInt32(labels.count - 1)
    }

    /// `cpu=2 gpu=1 memory=100 licence=1`: memory in bytes, the others whole or in thousandths (`500m`).
    private func resources(_ command: Command, _ defaults: Resources) throws -> Resources {
        var resources = defaults
        for (kind, name) in ["cpu", "memory", "gpu", "licence"].enumerated() {
            guard let text = command.value(name) else { continue }
            let isFine = kind == Resources.memory || text.hasSuffix("m")
            guard let amount = UInt64(text.hasSuffix("m") ? text.dropLast() : text[...]) else {
                throw ScenarioError("\(text) is no amount")
            }
            resources[kind] = isFine ? amount : amount * 1_000
        }
        return resources
    }

    mutating func function(_ name: String) -> FunctionKey {
        if let index = functions.firstIndex(of: name) { return FunctionKey(UInt32(index)) }
        functions.append(name)
        return FunctionKey(UInt32(functions.count - 1))
    }

    mutating func name(_ task: TaskHandle) -> String {
        if let name = taskNames[task] { return name }
        guard scheduler.snapshot(of: task) != nil, let source = scheduler.conversionSource(of: task) else {
            return "?\(task.index)"
        }
        let name = self.name(source) + "'"
        taskNames[task] = name
        return name
    }

    func name(_ worker: WorkerHandle) -> String {
        for (name, handle) in workers where handle == worker { return name }
        return "?\(worker.index)"
    }

    func name(_ session: SessionHandle) -> String {
        for (name, handle) in sessions where handle == session { return name }
        return "?\(session.index)"
    }
}
