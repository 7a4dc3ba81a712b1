import Logging
import ObjectStore
import Posix
import SessionTransport
import TaskModel
import Wire
import WorkerCore

/// Begins and ends the sessions with the scheduler.
extension WorkerLoop {
    func joinWhenWarm() {
        guard case .warming = stage, failure == nil, core.isWarm else { return }
        stage = .serving
        do {
            let addresses = try Address.list(configuration.scheduler)
            let keys = try configuration.keys.map { (path) throws(TransportError) in
                try PeerKeys(reading: path)
            }
            var settings = ConnectorConfiguration(
                addresses: addresses, keys: keys, role: .worker, fields: helloFields())
            settings.list = configuration.schedulerList?.path
            let connector = try Connector(
                settings, session: newSession(), context: context, now: now, simulation: simulation)
            try poller.watch(connector.pollDescriptor, token: Token.connector)
            self.connector = connector
            link.begin(connector.session, over: connector.link)
        } catch {
            failure = WorkerError("The worker cannot connect to \(configuration.scheduler): \(error)")
        }
    }

    private func newSession() -> SessionID { simulation?.newSession() ?? SessionID(randomUInt64()) }

    private func helloFields() -> [Field] {
        var fields = [
            Field("slots", .unsigned(UInt64(configuration.slots))),
            Field("host", .string(hostName())),
            Field("pid", .unsigned(UInt64(processID()))),
            Field("name", .string(configuration.name)),
            Field("life", .unsigned(configuration.processToken ?? 0)),
            Field("transport", .string(String(configuration.scheduler.prefix { $0 != ":" }))),
            Field("object_memory", .unsigned(UInt64(configuration.objects.memoryMax))),
            Field("commands", .flag(configuration.commands)),
        ]
        if configuration.waitingMax != Limits.waitingAttemptsMax {
            fields.append(Field("waiting_max", .unsigned(UInt64(configuration.waitingMax))))
        }
        if let engine = configuration.drives {
            fields.append(Field("drives", .string(engine), matters: true))
        }
        if let python = executors.offers[.python] {
            for (name, source) in [
                ("python", "python"), ("cloudpickle", "cloudpickle"), ("python_executable", "executable"),
            ] {
                if let value = python[source]?.string { fields.append(Field(name, .string(value))) }
            }
        }
        if let functions = executors.offers[.swift]?["functions"]?.string {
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
        if let address = store.chunkAddress { fields.append(Field("chunks", .string("\(address)"))) }
        fields += parts.helloFields + executors.helloFields
        return simulation?.hello(from: fields) ?? fields
    }

    func takeSchedulerEvents() {
        guard let connector else { return }
        while let event = connector.next(now: now) {
            switch event {
            case .welcomed(let welcome, let resumed):
                logger.info("joined", metadata: ["session": "\(connector.session)", "resumed": "\(resumed)"])
                link.welcomed(welcome, now: now)
                simulation?.notes(.welcomed(welcome))
                (store.schedulerAddress, store.schedulerHost) = (connector.address, connector.schedulerHost)
                store.reportAgain()
                selfWatch.output.startOver()
                // After a reconnect, the scheduler has to know what it still has here.
                let running = core.snapshot().running.map(\.attempt) + core.runningGuests()
                let loading = Set(running.filter { executors.loading.noteReport(of: $0) })
                link.reportStarted(running.filter { !loading.contains($0) })
                link.reportStarted(running.filter(loading.contains), flags: Record.isLoading)
                joined()
            case .received(let frame): absorb(frame)
            case .interrupted:
                logger.warning("the connection to the scheduler is gone; what runs goes on")
                link.interrupted(giveUpAt: giveUpAt)
            case .unblocked: break
            case .refused(let refusal): refused(refusal)
            case .closed:
                // If this worker is stopping too, it needs no new session, and idle hosts end by themselves.
                takeCommands()
                if case .ended = stage { return }
                logger.info("the scheduler has closed the session")
                if canReturn { returnWithWork() } else { beginAnew(after: Limits.reconnectDelayMax) }
            }
        }
        if let why = link.news(in: connector.trouble, now: now) {
            logger.warning("no connection to the scheduler; retrying", metadata: ["why": "\(why)"])
        }
    }

    private func refused(_ refusal: Refusal) {
        switch RefusalCode(rawValue: refusal.code) {
        case .session, .epoch, .standby:
            if canReturn { return returnWithWork() }
            logger.warning("the scheduler does not know this worker any more; joining anew")
            beginAnew(after: .zero)
        case .malformed, .hello:
            logger.error("refused by the scheduler; joining anew", metadata: ["why": "\(refusal)"])
            beginAnew(after: Limits.reconnectDelayMax)
        case .version, .role, .python, .cloudpickle, .limit, .unauthorised, .field, nil:
            failure = WorkerError(
                "The scheduler at \(configuration.scheduler) refuses this worker: \(refusal)")
        }
    }

    /// Begins a new session. The attempts of the old one are dropped, because the scheduler has assigned
    /// them to other workers.
    private func beginAnew(after delay: Interval) {
        link.giveUp(restartAt: now + delay)
        let before = actions.count
        absorb(.expelled)
        for case .kill(let executor, _) in actions[before...] {
            executors[executor]?.killed = "the scheduler had given up this worker and what it ran"
        }
        endSession()
        store.expel(now: now)
        definitions.forgetAll()
        if isLeaving { stage = .ended(wasDraining: true) }
    }

    /// Drops the held values, which no other session knows, and the attempts that wait for the store.
    /// - Returns: these attempts.
    @discardableResult private func endSession(keeping kept: Set<AttemptID> = []) -> [AttemptID] {
        values.endSession()
        parts.endSession()
        dismissDebuggers()
        return dropAllWaiting(keeping: kept)
    }

    private var giveUpAt: Instant {
        guard let time = configuration.giveUpAfter, let connector else { return .distantFuture }
        return now + (configuration.waitsOutOutages ? max(time, connector.outageMax) : time)
    }

    func restartWhenDue() {
        if link.isGivingUpDue(now: now) {
            logger.warning(
                "the scheduler has been unreachable for too long; running tasks are stopped",
                metadata: ["attempts": "\(core.attemptCount)"])
            beginAnew(after: .zero)
        }
        if link.isRestartDue(now: now) { restart(adding: []) }
    }

    private func restart(adding fields: [Field]) {
        guard let connector else { return }
        connector.restart(session: newSession(), fields: helloFields() + fields, now: now)
        link.begin(connector.session, over: connector.link)
    }

    private var canReturn: Bool { link.keepsWork && !isLeaving }

    /// Begins a new session with the attempts of the old one.
    private func returnWithWork() {
        logger.notice(
            "the session has ended; joining anew with what runs",
            metadata: ["attempts": "\(core.attemptCount)"])
        let building = packages.lasting
        let unstarted = endSession(keeping: Set(building.map(\.id)))
        definitions.expectSetupsAgain()
        link.interrupted(giveUpAt: giveUpAt)
        restart(adding: [Field("resumes", .flag(true))])
        link.beginReturn(repeating: link.outgoing.takeUnrecorded())
        store.announceCopies(now: now)
        tendStore()
        let held = core.heldAttempts().map { HeldWork.Attempt($0.id, devices: $0.devices) }
        link.endReturn(holding: held + building, unstarted: unstarted, sessions: definitions.openSessions)
    }
}
