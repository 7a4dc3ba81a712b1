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
            packages.executorFailedToStart(
                in: environment, "no executor can be started: \(error)", poller, now: now)
            tendPackages()
            absorb(.executorDied(executor))
            if case .warming = stage, core.failures(of: executor) >= Limits.executorStartFailuresMax {
                failure = WorkerError("No executor can be started: \(error)")
            }
        }
    }

    private func greet(_ process: ExecutorProcess) {
        let fields = [
            Field("wire", .unsigned(UInt64(ProtocolVersion.highest))),
            Field("worker", .unsigned(link.session.rawValue)),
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
        let isBlocked = link.outgoing.isBlocked
        guard isBlocked != isPaused else { return }
        isPaused = isBlocked
        for case let process? in processes { watch(process, writable: !process.output.isEmpty) }
    }

    // MARK: Periodic checks

    func runPeriodicChecks() {
        restartWhenDue()
        killClosed()
        if now >= packages.wakeUp {
            let unused = packages.endUnused(now: now)
            for case let process? in processes
            where process.status == nil && unused.contains(process.environment) {
                absorb(.executorOutdated(process.index))
            }
        }
        if now >= memoryAt { checkMemory() }
        if link.takeDueReport(now: now) { report() }
        if now >= selfWatch.output.dueAt {
            selfWatch.output.relay(processes, over: core.attemptCount > 0 ? link : nil, now: now)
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
            absorb(.memoryExceeded(executor))
        }
    }

    private func report() {
        endOrphans()
        guard link.takesReports else { return }
        let snapshot = core.snapshot()
        var resident: UInt64 = 0
        for case let process? in processes where process.status == nil { resident += process.residentBytes }
        let fields = [
            Field("running", .unsigned(UInt64(snapshot.running.count))),
            Field(
                "queued",
                .unsigned(UInt64(snapshot.queued + snapshot.waitingInPipelines + values.waitingCount))),
            Field("rss", .unsigned(resident)),
            Field("draining", .flag(snapshot.isDraining)),
        ]
        link.report(fields + selfWatch.fields(processes, now: now))
    }

    // MARK: Joining

    func readyFields(_ kind: ExecutorKind) -> [Field]? {
        for case let process? in processes
        where core.kind(of: process.index) == kind && !process.fields.isEmpty {
            return process.fields
        }
        return nil
    }
}
