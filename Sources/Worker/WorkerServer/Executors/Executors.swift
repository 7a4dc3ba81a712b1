import Logging
import ObjectStore
import Posix
import SessionTransport
import TaskModel
import Wire
import WorkerCore

/// Starts and watches executors, and performs the periodic checks.
extension WorkerLoop {
    /// Finds out how to start executors. For Python, this asks the `python` of the environment.
    func prepareExecutors() throws(WorkerError) {
        // A backtrace by the Swift runtime takes a second, and would push the message of a trap out of the
        // last lines.
        var environment =
            PythonEnvironment.cleanEnvironment().filter {
                !$0.hasPrefix("SWIFT_BACKTRACE=") && !$0.hasPrefix(Self.generationVariable + "=")
                    && !$0.hasPrefix(Self.schedulerVariable + "=")
                    && !$0.hasPrefix(SchedulerList.variable + "=")
            }
            + ["SWIFT_BACKTRACE=enable=no"]
            + ["\(Self.schedulerVariable)=\(configuration.clientAddress ?? configuration.scheduler)"]
        if let list = configuration.schedulerList {
            environment.append("\(SchedulerList.variable)=\(list.path)")
        }
        environment = access.adding(to: parts.adding(to: environment))
        environment += NativeThreads.variables(beside: environment, cpus: cpusPerSlot)
        if let ports = configuration.gangPorts {
            let head = "ISTHMUS_GANG_PORTS="
            environment = environment.filter { !$0.hasPrefix(head) } + [head + ports]
        }
        if !configuration.devices.isEmpty {
            environment = environment.filter { !Devices.isListed($0) } + Devices.none
        }
        if configuration.python != nil || configuration.commands, !isExecutable(configuration.executor) {
            throw WorkerError(
                "There is no isthmus-executor at \(configuration.executor); set ISTHMUS_EXECUTOR to it.")
        }
        let executor = [configuration.executor] + configuration.executorArguments
        if let python = configuration.python {
            let library: String
            if let known = configuration.library {
                library = known
            } else {
                library = try PythonEnvironment.probe(python).library
            }
            commandLines[.python] = ExecutorCommandLine(
                arguments: executor + ["--python", python, "--library", library], environment: environment)
        }
        if let swift = configuration.swift {
            guard isExecutable(swift) else {
                throw WorkerError("There is no executable at \(swift); give your own with --swift.")
            }
            commandLines[.swift] = ExecutorCommandLine(
                arguments: [swift, "--isthmus-executor"], environment: environment)
        }
        if configuration.commands {
            commandLines[.command] = ExecutorCommandLine(
                arguments: executor + ["--commands"], environment: environment)
        }
    }

    /// The variable that tells tasks the address of the scheduler.
    static let schedulerVariable = "ISTHMUS_SCHEDULER"

    /// One cpu per slot, unless configured otherwise.
    private var cpusPerSlot: UInt64 {
        guard let cpus = configuration.resources["cpu"] else { return 1 }
        return max(1, cpus / 1_000 / UInt64(configuration.slots))
    }

    func start(_ executor: ExecutorIndex) {
        guard let usual = commandLines[core.kind(of: executor)] else {
            preconditionFailure("the core starts only what the worker offers")
        }
        let environment = core.environment(of: executor)
        let commandLine = packages.commandLine(usual, in: environment)
        generations &+= 1
        while processes.count <= executor.int { processes.append(nil) }
        definitions.started(executor)
        do {
            let marked = ExecutorCommandLine(
                arguments: commandLine.arguments,
                environment: commandLine.environment + [generationMark(generations)])
            let process = try ExecutorProcess(executor, generation: generations, marked, now: now)
            process.environment = environment
            processes[executor.int] = process
            try poller.watch(process.socket.rawValue, token: Token.socket(process))
            try poller.watch(process.endDescriptor, token: Token.end(process))
            if isPaused { setInterest(process, []) }
            greet(process)
        } catch {
            logger.error("an executor cannot be started", metadata: ["why": "\(error)"])
            processes[executor.int] = nil
            packages.executorFailedToStart(in: environment, "no executor can be started: \(error)", self)
            core.absorb(.executorDied(executor), now: now, into: &actions)
            if case .warming = stage, core.failures(of: executor) >= Limits.executorStartFailuresMax {
                failure = WorkerError("No executor can be started: \(error)")
            }
        }
    }

    private func greet(_ process: ExecutorProcess) {
        let fields = [
            Field("wire", .unsigned(UInt64(ProtocolVersion.highest))),
            Field("worker", .unsigned(connector?.session.rawValue ?? 0)),
            Field("bridge", .string(configuration.bridge)),
            Field("metrics", .flag(true)),
            Field("memory_max", .unsigned(configuration.executorMemoryMax ?? 0)),
        ]
        let body = process.output.tail.beginRecord(.greeting)
        process.output.tail.uint32(UInt32(fields.count))
        process.output.tail.uint32(0)
        process.output.tail.fields(fields)
        process.output.tail.endRecord(body)
    }

    /// Asks an idle executor to end by itself, so that exit handlers of its libraries run. It is killed
    /// after a timeout.
    func retire(_ executor: ExecutorIndex) {
        guard let process = processes[executor.int] else { return }
        process.isRetired = true
        let isReplaced = core.isOutdated(executor) && !process.isClosed
        process.closeDeadline = now + (isReplaced ? Limits.replacedExecutorKept : Self.retireTimeout)
        guard !process.isClosed else { return }
        let body = process.output.tail.beginRecord(.shutdown, flags: isReplaced ? 1 : 0)
        process.output.tail.endRecord(body)
    }

    private static let retireTimeout = Interval.seconds(1)

    func kill(_ executor: ExecutorIndex, _ cause: KillCause) {
        guard let process = processes[executor.int] else { return }
        process.kill(because: whyKilled(cause))
    }

    private func whyKilled(_ cause: KillCause) -> String {
        func seconds(_ limit: Interval) -> String {
            let tenths = limit.nanoseconds / 100_000_000
            return tenths % 10 == 0 ? "\(tenths / 10) seconds" : "\(tenths / 10).\(tenths % 10) seconds"
        }
        switch cause {
        case .start:
            return "it was not ready within \(seconds(Limits.executorStartTimeout))"
        case .stop:
            return "what it ran was told to stop and did not"
        case .initializer:
            return "it had not ended after \(seconds(configuration.initializerTimeout)); let it do less, or "
                + "start workers with a longer --initializer-timeout"
        case .hung:
            return
                "it did not begin with its next attempt within \(seconds(configuration.attemptTakeTimeout)): "
                + "something that an earlier task left behind holds it up"
        // These are found by the server, which has already killed the process and said more.
        case .memory: return "it used too much memory"
        case .broken: return "it could not be used any more"
        case .retired: return "it was not needed any more"
        }
    }

    // MARK: Watching

    func watch(_ process: ExecutorProcess, writable: Bool) {
        var interest: Poller.Readiness = isPaused ? [] : .readable
        if writable { interest.insert(.writable) }
        setInterest(process, interest)
    }

    private func setInterest(_ process: ExecutorProcess, _ interest: Poller.Readiness) {
        guard process.interest != interest, !process.isClosed else { return }
        do {
            try poller.change(process.socket.rawValue, to: interest, token: Token.socket(process))
            process.interest = interest
        } catch {
            logger.error("an executor cannot be watched", metadata: ["why": "\(error)"])
        }
    }

    func unwatch(_ process: ExecutorProcess) {
        do { try poller.unwatch(process.socket.rawValue) } catch {
            logger.error("an executor's socket cannot be unwatched", metadata: ["why": "\(error)"])
        }
    }

    func unwatchEnd(of process: ExecutorProcess) {
        do { try poller.unwatch(process.endDescriptor) } catch {
            logger.error("an executor's process cannot be unwatched", metadata: ["why": "\(error)"])
        }
    }

    /// Stops reading from executors while the scheduler accepts no results. Executors block when their
    /// sockets are full.
    func pauseOrResume() {
        let isBlocked = connector?.link.isBlocked ?? false
        guard isBlocked != isPaused else { return }
        isPaused = isBlocked
        for case let process? in processes { watch(process, writable: !process.output.isEmpty) }
    }

    // MARK: Periodic checks

    func runPeriodicChecks() {
        giveUpWhenDue()
        restartWhenDue()
        killClosed()
        if now >= packages.wakeUp { packages.endUnused(self) }
        if now >= memoryAt { checkMemory() }
        if now >= reportAt { report() }
        if now >= selfWatch.output.dueAt {
            let link = isWelcome && core.attemptCount > 0 ? connector?.link : nil
            selfWatch.output.relay(processes, over: link, now: now)
        }
    }

    private func checkMemory() {
        memoryAt = now + Limits.memoryPollInterval
        guard let limit = configuration.executorMemoryMax, core.attemptCount > 0 else { return }
        core.busyExecutors(into: &busy)
        for executor in busy {
            guard let process = processes[executor.int], process.status == nil else { continue }
            let bytes = process.residentBytesOfTree
            guard bytes > limit else { continue }
            process.kill(
                because: "it used \(bytes >> 20) MiB of resident memory, its limit is \(limit >> 20) MiB")
            core.absorb(.memoryExceeded(executor), now: now, into: &actions)
        }
    }

    private func report() {
        reportAt = now + Limits.workerReportInterval
        endOrphans()
        guard let link = connector?.link, isWelcome, !link.isBlocked else { return }
        let snapshot = core.snapshot()
        var resident: UInt64 = 0
        for case let process? in processes where process.status == nil { resident += process.residentBytes }
        let fields = [
            Field("running", .unsigned(UInt64(snapshot.running.count))),
            Field("queued", .unsigned(UInt64(snapshot.queued + snapshot.waitingInPipelines + waiting.count))),
            Field("rss", .unsigned(resident)),
            Field("draining", .flag(snapshot.isDraining)),
        ]
        link.report(fields + selfWatch.fields(processes, now: now))
    }

    /// Reports all running attempts after a reconnect, so that the scheduler knows what it still has here.
    func reportRunning() {
        guard let link = connector?.link else { return }
        let running = core.snapshot().running.map(\.attempt) + core.runningGuests()
        guard !running.isEmpty else { return }
        link.beginRecord(.workerStarted)
        link.writer.uint32(UInt32(running.count))
        link.writer.uint32(0)
        for attempt in running { link.writer.attempt(attempt) }
        link.endRecord()
    }

    // MARK: Joining

    func joinWhenWarm() {
        guard case .warming = stage, failure == nil, core.isWarm else { return }
        stage = .serving
        memoryAt = configuration.executorMemoryMax == nil ? .distantFuture : now
        do {
            let addresses = try Address.list(configuration.scheduler)
            let keys = try configuration.keys.map { (path) throws(TransportError) in
                try PeerKeys(reading: path)
            }
            var settings = ConnectorConfiguration(
                addresses: addresses, keys: keys, role: .worker, fields: helloFields())
            settings.list = configuration.schedulerList?.path
            let connector = try Connector(
                settings, session: SessionID(randomUInt64()), context: context, now: now)
            try poller.watch(connector.pollDescriptor, token: Token.connector)
            self.connector = connector
        } catch {
            failure = WorkerError("The worker cannot connect to \(configuration.scheduler): \(error)")
        }
    }

    func helloFields() -> [Field] {
        var fields = [
            Field("slots", .unsigned(UInt64(configuration.slots))),
            Field("host", .string(hostName())),
            Field("pid", .unsigned(UInt64(processID()))),
            Field("name", .string(configuration.name)),
            Field("life", .unsigned(processToken)),
            Field("transport", .string(String(configuration.scheduler.prefix { $0 != ":" }))),
            Field("object_memory", .unsigned(UInt64(configuration.objects.memoryMax))),
            Field("hosts", .flag(true)),
            Field("commands", .flag(configuration.commands)),
        ]
        if let python = readyFields(.python) {
            for (name, source) in [
                ("python", "python"), ("cloudpickle", "cloudpickle"), ("python_executable", "executable"),
            ] {
                if let value = python[source]?.string { fields.append(Field(name, .string(value))) }
            }
        }
        if let functions = readyFields(.swift)?["functions"]?.string {
            fields.append(Field("swift", .string(functions)))
        }
        let labels = configuration.labels.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
        if !labels.isEmpty { fields.append(Field("labels", .string(labels.joined(separator: "\n")))) }
        for (name, amount) in configuration.resources.sorted(by: { $0.key < $1.key }) {
            fields.append(Field("resource.\(name)", .unsigned(amount)))
        }
        let gpus = UInt64(configuration.devices.count)
        if gpus > 0 {
            fields.append(Field("resource.gpu", .unsigned(gpus * 1_000)))
            fields.append(Field("gpus", .string(configuration.devices.joined(separator: "\n"))))
        }
        if let memory = configuration.executorMemoryMax { fields.append(Field("memory", .unsigned(memory))) }
        return fields + parts.helloFields + access.helloFields
    }

    private func readyFields(_ kind: ExecutorKind) -> [Field]? {
        for case let process? in processes
        where core.kind(of: process.index) == kind && !process.fields.isEmpty {
            return process.fields
        }
        return nil
    }
}
