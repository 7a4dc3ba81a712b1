// Admits or refuses new peers. A peer that is incompatible with this cluster is refused at its hello, with a
// message that names the difference.

import Logging
import SchedulerCore
import Services
import SessionTransport
import StateStore
import TaskModel
import Wire

/// Why a hello is refused.
struct HelloRefusal: Error {
    let code: RefusalCode
    let field: String
    let message: String
}

extension SchedulerLoop {
    mutating func open(_ transport: TransportHandle, _ hello: Hello) {
        if TaskAccess.putsOff(hello, transport, in: self) { return }
        guard hello.role == .worker, hello.fields["resumes"]?.flag == true else {
            return admit(transport, hello, returningFrom: nil)
        }
        returning.joining[transport] = (hello, [])
        welcome(worker: hello, transport)
    }

    /// - Parameter epoch: that of the `holding` of a returning worker, which was welcomed before.
    mutating func admit(_ transport: TransportHandle, _ hello: Hello, returningFrom epoch: Epoch?) {
        do throws(HelloRefusal) {
            // While a leader finishes other tasks before it stops, what the next one takes over goes on.
            let isKept = state.isDurable && hello.fields["durability"]?.string != Durability.none.rawValue
            if stop != .serving, !isKept {
                throw HelloRefusal(
                    code: state.isDurable ? .standby : .limit, field: "",
                    message: "the scheduler is stopping; connect to another one, or later")
            }
            switch hello.role {
            case .client:
                try TaskAccess.check(hello, in: self)
                try openClient(transport, hello)
                if let client = client(hello.session) { TaskAccess.joined(client, in: self) }
            case .worker: try openWorker(transport, hello, returningFrom: epoch)
            case .driver, .operator, .scheduler:
                throw HelloRefusal(
                    code: .role, field: "role",
                    message: "this address serves clients and workers; operators use the control address")
            }
        } catch {
            counters.sessionsRefused &+= 1
            acceptor.refuse(transport, error.code, field: error.field, message: error.message, now: now)
            logger.notice(
                "session refused",
                metadata: [
                    "session": "\(hello.session)", "code": "\(error.code.rawValue)",
                    "field": "\(error.field)",
                    "message": "\(error.message)",
                ])
            publish(.sessionRefused(code: error.code.rawValue, message: error.message))
        }
    }

    private mutating func openClient(_ transport: TransportHandle, _ hello: Hello) throws(HelloRefusal) {
        try checkFields(
            hello,
            known: [
                "python", "cloudpickle", "host", "pid", "name", "parent", "value_bytes", "lease_ms",
                "transfers", "durability", "batch", "detached", "discard", "user",
            ])
        let takesChunks = objects != nil && hello.fields["transfers"]?.flag == true
        if let client = client(hello.session), client.transport == nil, client.hello.keyName == hello.keyName
        {
            client.takesChunks = takesChunks
            return takeBack(client, transport)
        }
        try checkUnknown(hello)
        let isDurable = try isDurable(hello)
        try checkRoom(forBatch: Batch(hello, isDurable: isDurable) != nil)
        let about = PeerDescription(hello, now: now)
        try checkPython(about)
        guard let link = acceptor.link(transport) else { return }
        let handle = core.openSession(
            hello.session, tasksMax: UInt32(configuration.sessionTasks),
            incarnation: UInt64(bitPattern: (now + configuration.clockOrigin).nanoseconds), into: &actions)
        observer?.accepted(hello.session, link)
        let client = ClientPeer(hello.withExpiry, handle, transport, link, isDurable: isDurable, now: now)
        client.takesChunks = takesChunks
        peers.insert(client)
        if isDurable { returning.unwelcomed.append((client, nil)) } else { welcome(client, transport) }
        logger.info("client connected", metadata: metadata(about))
        publish(.clientOpened(about.session, name: about.name))
    }

    func welcome(_ client: ClientPeer, _ transport: TransportHandle) {
        // A submission that is recorded has to contain its payload.
        let uploads = client.takesChunks && !client.isLasting
        acceptor.welcome(
            transport,
            fields: [
                Field("tasks", .unsigned(UInt64(configuration.sessionTasks))),
                Field("bytes", .unsigned(UInt64(configuration.creditBytes))),
                Field("incarnation", .unsigned(core.incarnation(of: client.handle))),
                Field("forgets_options", .flag(true)),
            ] + (uploads ? [Field("upload_bytes", .unsigned(UInt64(objectBytesMin)))] : [])
                + stateFields(isDurable: client.isDurable) + serviceFields + engineFields
                + configuration.hostFields,
            now: now)
    }

    private mutating func checkRoom(forBatch isBatch: Bool) throws(HelloRefusal) {
        if isBatch { try checkRoomForBatch() }
        guard peers.presentCount < Limits.sessionsMax else {
            throw HelloRefusal(
                code: .limit, field: "",
                message: "\(Limits.sessionsMax) clients are connected, which is the limit; close some of them"
            )
        }
    }

    /// Whether the store keeps the session. Refuses a client that asks for more than the store gives.
    private func isDurable(_ hello: Hello) throws(HelloRefusal) -> Bool {
        guard let field = hello.fields["durability"] else { return state.isDurable }
        let (asked, offered) = (field.string.flatMap(Durability.init), state.store.durability)
        if asked == Durability.none { return false }
        if asked == offered || asked == .journal && offered == .redis { return true }
        throw HelloRefusal(
            code: .field, field: field.name,
            message: "the client asks for the durability \(field.string ?? ""), and this scheduler has "
                + "\(offered.rawValue): start it with --state DIR for journal, or --state redis://HOST:PORT")
    }

    private func storeBytes(of hello: Hello) -> UInt64? {
        objects == nil ? nil : hello.fields["object_memory"]?.unsigned
    }

    private func welcome(worker hello: Hello, _ transport: TransportHandle) {
        let fields = storeBytes(of: hello) == nil ? [] : [Field("objects", .flag(true))]
        acceptor.welcome(transport, fields: fields + stateFields(isDurable: state.isDurable), now: now)
    }

    private mutating func openWorker(
        _ transport: TransportHandle, _ hello: Hello, returningFrom epoch: Epoch?
    ) throws(HelloRefusal) {
        try checkFields(
            hello,
            known: [
                "slots", "host", "pid", "name", "python", "cloudpickle", "python_executable", "swift",
                "labels", "gpus", "memory", "life", "backend", "unavailable", "object_memory", "transport",
                "commands", "hosts",
            ])
        try checkAvailable(hello)
        try checkUnknown(hello)
        guard peers.workerCount < Limits.workersMax else {
            throw HelloRefusal(
                code: .limit, field: "",
                message: "\(Limits.workersMax) workers are connected, which is the limit; stop some of them")
        }
        guard let slots = hello.fields["slots"]?.unsigned, slots >= 1, slots <= Limits.slotsPerWorkerMax
        else {
            throw HelloRefusal(
                code: .limit, field: "slots",
                message:
                    "a worker offers 1 to \(Limits.slotsPerWorkerMax) slots; start several workers for more")
        }
        let about = PeerDescription(hello, now: now)
        let backend = try backend(about)
        let (provides, byChoice) = try provisions(hello, about)
        makeRoomForRequirements(of: hello)
        let resources = try resources(hello, slots: slots)
        let labels = try labels(hello)
        guard let link = acceptor.link(transport) else { return }
        let storeBytes = storeBytes(of: hello)
        let handle = core.openWorker(
            hello.session, slots: UInt32(slots), provides: provides, resources: resources, labels: labels,
            backend: backend, byChoice: byChoice, storeBytes: storeBytes.map { Int(clamping: $0) },
            canHost: hello.fields["hosts"]?.flag == true)
        observer?.accepted(hello.session, link)
        let worker = WorkerPeer(
            transport: transport, handle: handle, link: link, about: about, hello: hello,
            slots: UInt32(slots), resources: resources, now: now)
        peers.insert(worker)
        if let storeBytes { addStore(of: worker, hello, memoryMax: Int(clamping: storeBytes)) }
        worker.returnsFrom = epoch
        if epoch == nil {
            welcome(worker: hello, transport)
            stopAwaiting(worker)
        }
        TaskAccess.joined(worker, in: self)
        recordJoining(of: worker, hello)
        clearBlameIfRejoined(hello)
        WorkerWatch.applySuspicion(to: worker, in: &self)
        hosting.host.workerJoined(hello.session, parts: WorkerPeer.names(hello.fields["services"]?.string))
        var details = metadata(about)
        details["slots"] = "\(slots)"
        details["python"] = "\(about.python ?? "none")"
        logger.info("worker connected", metadata: details)
        publish(.workerJoined(about.session, name: about.name, slots: Int(slots)))
    }

    /// Refuses a session id that is already in use. Two peers may have drawn the same 64 random bits, or a
    /// peer may have opened its session twice.
    private func checkUnknown(_ hello: Hello) throws(HelloRefusal) {
        let isTaken = hello.role == .worker && hello.session == .scheduler
        if !isTaken, core.session(hello.session) == nil, core.worker(hello.session) == nil { return }
        throw HelloRefusal(
            code: .session, field: "session",
            message: "session \(hello.session) is open already; start a new one")
    }

    private func checkFields(_ hello: Hello, known: [String]) throws(HelloRefusal) {
        for field in hello.fields where field.matters && !known.contains(field.name) {
            if hello.role == .worker, field.name.hasPrefix(PlacementRequest.prefix) { continue }
            throw HelloRefusal(
                code: .field, field: field.name,
                message: "this scheduler does not know the field \(field.name); update the scheduler")
        }
    }

    /// The base requirements that the worker meets. If it represents another engine, those that name the
    /// engine, and those of ordinary tasks, which it gets by choice.
    private mutating func provisions(
        _ hello: Hello, _ about: PeerDescription
    ) throws(HelloRefusal) -> (own: [RequirementID], byChoice: [RequirementID]) {
        var requirements: [Requirement] = []
        if let python = about.python { requirements += [.pickle(python: python), .anyPython] }
        let ordinary = about.backend.isEmpty ? [] : requirements
        if !about.backend.isEmpty { requirements = requirements.compactMap { $0.on(about.backend) } }
        requirements += WorkerPeer.names(hello.fields["swift"]?.string).map { .swift(function: $0) }
        if hello.fields["commands"]?.flag == true { requirements.append(.command) }
        return (try numbers(of: requirements), try numbers(of: ordinary))
    }

    private mutating func numbers(
        of requirements: [Requirement]
    ) throws(HelloRefusal) -> [RequirementID] {
        var provides: [RequirementID] = []
        for requirement in requirements {
            guard let id = self.requirements.id(of: requirement) else {
                throw HelloRefusal(
                    code: .limit, field: "swift",
                    message:
                        "more than \(Limits.requirementsMax) different functions and Pythons; restart the "
                        + "scheduler"
                )
            }
            provides.append(id)
        }
        return provides
    }

    /// The resources that the worker's attempts share. If the hello does not mention cpus, there is one per
    /// slot.
    private mutating func resources(_ hello: Hello, slots: UInt64) throws(HelloRefusal) -> Resources {
        var resources = Resources(cpu: slots * Resources.plain[Resources.cpu])
        for field in hello.fields where field.name.hasPrefix(PlacementRequest.prefix) {
            let name = String(field.name.dropFirst(PlacementRequest.prefix.count))
            guard let amount = field.unsigned, amount <= Limits.resourceAmountMax else {
                throw HelloRefusal(
                    code: .limit, field: field.name,
                    message: "a resource is a whole number up to \(Limits.resourceAmountMax)")
            }
            guard let kind = requirements.kind(ofResource: name) else {
                // An engine announces whatever it has. A task that asks for this one is told about the limit.
                if hello.fields["backend"] != nil { continue }
                throw HelloRefusal(
                    code: .limit, field: field.name,
                    message: "there are \(Limits.resourceKindsMax) kinds of resources already: "
                        + requirements.resourceNames.joined(separator: ", "))
            }
            if kind == Resources.gpu, !Resources.areDevices(offered: amount) {
                throw HelloRefusal(
                    code: .limit, field: field.name,
                    message: "a worker offers whole gpus, in thousandths, and at most "
                        + "\(Limits.devicesPerWorkerMax); start several workers for more")
            }
            resources[kind] = amount
        }
        return resources
    }

    private mutating func labels(_ hello: Hello) throws(HelloRefusal) -> [UInt32] {
        var numbers: [UInt32] = []
        for label in hello.placementLabels {
            guard numbers.count <= Limits.labelsPerWorkerMax,
                let number = requirements.number(ofLabel: label)
            else {
                throw HelloRefusal(
                    code: .limit, field: "labels",
                    message: "a worker has at most \(Limits.labelsPerWorkerMax) labels, and a cluster "
                        + "\(Limits.labelsMax) different ones")
            }
            numbers.append(number)
        }
        return numbers
    }

    /// Refuses a client if no connected worker can read its pickles. If no Python worker is connected, the
    /// client is accepted: its tasks wait, and `explain` says for what.
    private func checkPython(_ about: PeerDescription) throws(HelloRefusal) {
        guard let python = about.python else { return }
        let workers = peers.allWorkers().filter { $0.about.python != nil && $0.about.backend.isEmpty }
        guard !workers.isEmpty else { return }
        let same = workers.filter { $0.about.python == python }
        guard !same.isEmpty else {
            let versions = distinct(workers.compactMap(\.about.python)).joined(separator: ", ")
            throw HelloRefusal(
                code: .python, field: "python",
                message:
                    "the client has Python \(python), the connected workers have \(versions): run the client "
                    + "with the workers' Python, or start a worker with --python pointing to a Python "
                    + "\(python)"
            )
        }
        guard let cloudpickle = about.cloudpickle else { return }
        let theirs = same.compactMap(\.about.cloudpickle)
        guard !theirs.isEmpty, !theirs.contains(where: { major($0) == major(cloudpickle) }) else { return }
        throw HelloRefusal(
            code: .cloudpickle, field: "cloudpickle",
            message: "the client has cloudpickle \(cloudpickle), the workers with Python \(python) have "
                + "\(distinct(theirs).joined(separator: ", ")): install the same major version on both sides")
    }

    private func major(_ version: String) -> Substring { version.prefix { $0 != "." } }

    private func distinct(_ names: [String]) -> [String] {
        var seen: [String] = []
        for name in names where !seen.contains(name) { seen.append(name) }
        return seen
    }

    func metadata(_ about: PeerDescription) -> Logger.Metadata {
        var metadata: Logger.Metadata = [
            "session": "\(about.session)", "host": "\(about.host)", "pid": "\(about.processID)",
        ]
        if !about.name.isEmpty { metadata["name"] = "\(about.name)" }
        return metadata
    }
}
