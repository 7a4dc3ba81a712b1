import Posix
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

/// The placement options of a task.
struct PlacementRequest: Hashable, Sendable {
    /// The prefix of resource names in options and in the hello of a worker.
    static let prefix = "resource."

    /// Memory in bytes, everything else in thousandths. If `cpu` is missing, the task takes one cpu.
    var resources: [String: UInt64] = [:]
    /// Labels `key=value` that the worker must have, or must not have.
    var affinity: [String] = []
    var avoids: [String] = []
    var spread = false
    /// The name of the backend that runs the task: an engine, or `native` for the cluster's own workers.
    /// Empty if the scheduler chooses.
    var backend = ""
    /// Whether the task may run elsewhere when that backend has been away for some time.
    var fallback = true
    var kind = WorkKind.unknown
    /// Options of the engine itself, as a JSON object that only its worker reads. Empty if there are none.
    var backendOptions = ""
    /// The engine of which the task is a driver; empty if it is none.
    var drives = ""
    /// See `Demand.needsHost`.
    var needsHost = false

    /// What the worker of an engine is told with each attempt.
    var engineFields: [Field] {
        var fields = resources.sorted { $0.key < $1.key }.map {
            Field(Self.prefix + $0.key, .unsigned($0.value))
        }
        if !backendOptions.isEmpty { fields.append(Field("backend_options", .string(backendOptions))) }
        return fields
    }

    var isPlain: Bool {
        resources.isEmpty && affinity.isEmpty && avoids.isEmpty && !spread && backend.isEmpty
            && kind == .unknown && drives.isEmpty
    }
}

/// Identifies a refinement that a client has used: the same base with the same option set.
struct RefinementKey: Hashable {
    let base: RequirementID
    let options: UInt32
}

/// Turns what tasks ask for, and what workers offer, into the numbers of the core.
final class Placements: Part {
    let tables: Tables
    let drivers: DriverWorkers

    private(set) var pools = PoolNotes()
    /// The last turn in which a removal has left the requirements crowded.
    private var stayedCrowdedIn: UInt64?

    init(_ tables: Tables) {
        self.tables = tables
        drivers = DriverWorkers(tables)
        for offer in configuration.expected { expect(offer) }
    }

    /// The requirement of a task with placement options.
    func refine(
        _ base: RequirementID, _ placement: PlacementRequest, options: UInt32, of client: ClientPeer
    ) throws(SubmitRefusal) -> RequirementID {
        if placement.isPlain { return base }
        let key = RefinementKey(base: base, options: options)
        if let known = client.refinements[key] { return known }
        let base = placement.drives.isEmpty ? base : try drivers.base(base, driving: placement.drives)
        let placement = placement.hosted(requirements[base], configuration, backends)
        let asked = try self.base(base, on: placement.backend)
        makeRoomForRequirements(
            resources: Array(placement.resources.keys), labels: placement.affinity + placement.avoids)
        var demand = Demand(base: asked, isSpread: placement.spread)
        demand.needsHost = placement.needsHost
        for (name, amount) in placement.resources.sorted(by: { $0.key < $1.key }) {
            guard let kind = requirements.kind(ofResource: name) else {
                throw SubmitRefusal(
                    reason: .limitExceeded,
                    message: "it asks for the resource \(name), and there are \(Limits.resourceKindsMax) "
                        + "others in use: \(requirements.resourceNames.joined(separator: ", "))")
            }
            demand.resources[kind] = amount
        }
        demand.labels = try numbers(of: placement.affinity)
        demand.avoids = try numbers(of: placement.avoids)
        let requirement =
            asked == base
            ? try intern(chosen(demand, placement)) : try internRequested(demand, insteadOf: base, placement)
        client.refinements[key] = requirement
        return requirement
    }

    /// Removes the refinements, names of resources and labels that nothing uses, if the table is crowded.
    /// Call it before any is numbered for a task or worker: it removes those that the core has not got yet.
    func makeRoomForRequirements(resources: [String] = [], labels: [String] = []) {
        let keptMin = configuration.requirementsKeptMin
        guard requirements.isCrowded(resources: resources, labels: labels, keptMin: keptMin) else { return }
        // A burst of refused tasks must not cost a pass each. A standby has to take what its leader took.
        if leadership.isLeader, stayedCrowdedIn == tables.turns { return }
        let inUse = core.retireRefinements()
        requirements.keepOnly(inUse)
        if requirements.isCrowded(resources: resources, labels: labels, keptMin: keptMin) {
            stayedCrowdedIn = tables.turns
        }
        if inUse.retired.isEmpty { return }
        for client in peers.allClients() { client.refinements.removeAll() }
    }

    /// The same for a worker that joins.
    func makeRoomForRequirements(of hello: Hello) {
        let resources = hello.fields.map(\.name).filter { $0.hasPrefix(PlacementRequest.prefix) }
        makeRoomForRequirements(
            resources: resources.map { String($0.dropFirst(PlacementRequest.prefix.count)) },
            labels: hello.placementLabels)
    }

    /// The number of a demand.
    func intern(_ demand: Demand) throws(SubmitRefusal) -> RequirementID {
        if demand == Demand(base: demand.base) { return demand.base }
        if let known = requirements.known(demand) { return known }
        guard let added = requirements.add(demand) else {
            throw SubmitRefusal(
                reason: .limitExceeded,
                message: "unfinished tasks ask for more than \(Limits.refinementsMax) different combinations "
                    + "of resources and labels (refinementsMax); round the amounts, or wait for results")
        }
        core.refine(added, demand)
        return added
    }

    private func base(_ base: RequirementID, on backend: String) throws(SubmitRefusal) -> RequirementID {
        if backend.isEmpty || backend == BackendTable.native { return base }
        guard let requirement = requirements[base].on(backend) else {
            throw SubmitRefusal(
                reason: .unservable,
                message:
                    "it needs \(requirements.describe(requirements[base])), which the backend \(backend) "
                    + "has not: leave the option backend out")
        }
        guard let id = requirements.id(of: requirement) else {
            throw SubmitRefusal(
                reason: .limitExceeded,
                message: "more than \(Limits.requirementsMax) different functions, Pythons and backends are "
                    + "named (requirementsMax)")
        }
        if configuration.expectedBackends.contains(backend), let number = backends.number(of: backend) {
            absorb(.backend(.expected(number, namedBy: id, within: Limits.backendStartMax)))
        }
        return id
    }

    /// Adds a worker that is expected to join. Resources and labels that exceed the limits are ignored,
    /// because no task can ask for them either.
    private func expect(_ offer: ExpectedOffer) { core.expect(expectedWorker(offer)) }

    private func expectedWorker(_ offer: ExpectedOffer) -> ExpectedWorker {
        var worker = ExpectedWorker(resources: .plain)
        for (name, amount) in offer.resources.sorted(by: { $0.key < $1.key }) {
            if let kind = requirements.kind(ofResource: name) { worker.resources[kind] = amount }
        }
        worker.labels = offer.labels.compactMap { requirements.number(ofLabel: $0) }
        worker.poolLabel = offer.poolLabel.flatMap { requirements.number(ofLabel: $0) }
        return worker
    }

    private func numbers(of labels: [String]) throws(SubmitRefusal) -> [UInt32] {
        var numbers: [UInt32] = []
        for label in labels {
            guard let number = requirements.number(ofLabel: label) else {
                throw SubmitRefusal(
                    reason: .limitExceeded,
                    message: "more than \(Limits.labelsMax) different labels are in use (labelsMax)")
            }
            numbers.append(number)
        }
        return numbers
    }

    /// What tasks need of the autoscaler's pools. Their notes are kept for `explain`.
    func demands(
        of offers: [(offer: ExpectedOffer, note: String)], members: [SessionID: Int],
        backlogs: [SessionID: Int]
    ) -> [(name: String, needsEngine: Bool, demand: RequirementDemand)] {
        pools.entries = offers.map { (expectedWorker($0.offer), $0.note) }
        let workers = pools.entries.map(\.worker)
        return core.demand(pools: workers, members: members, backlogs: backlogs, now: now).map { demand in
            let requirement = requirements[demand.requirement]
            return (requirements.describe(requirement), requirements.base(requirement).needsEngine, demand)
        }
    }

    /// Refuses a worker that only reports why its engine is unavailable, and keeps the reason.
    func checkAvailable(_ hello: Hello) throws(HelloRefusal) {
        guard let name = hello.fields["backend"]?.string else { return }
        backends.problems[name] = nil
        guard let problem = hello.fields["unavailable"]?.string?.withoutSecrets else { return }
        if backends.problems.count < Limits.backendsMax, name.utf8.count <= Limits.fieldNameBytesMax {
            backends.problems[name] = problem
        }
        throw HelloRefusal(
            code: .role, field: "unavailable", message: "the backend \(name) is unavailable: \(problem)")
    }

    /// The number of a worker's backend.
    func backend(_ about: PeerDescription) throws(HelloRefusal) -> UInt8 {
        let name = about.backend
        if name.isEmpty { return 0 }
        guard name != BackendTable.native, name.utf8.count <= Limits.fieldNameBytesMax else {
            throw HelloRefusal(
                code: .limit, field: "backend",
                message: "an engine has a name of up to \(Limits.fieldNameBytesMax) bytes other than "
                    + "\(BackendTable.native), which is that of the cluster's own workers")
        }
        guard let number = backends.number(of: name) else {
            throw HelloRefusal(
                code: .limit, field: "backend",
                message: "\(Limits.backendsMax) other engines have joined since the scheduler started, which "
                    + "is the limit; restart the scheduler")
        }
        for kind in BackendTable.kinds(suiting: name) { absorb(.backend(.preferred(number, for: kind))) }
        return number
    }

    /// For the welcome of a client: the engines that have joined, have tried to, or are expected.
    var engineFields: [Field] {
        let names = configuration.expectedBackends.union(backends.names.dropFirst() + backends.problems.keys)
        return names.isEmpty ? [] : [Field("engines", .string(names.sorted().joined(separator: "\n")))]
    }

    /// The demand of a task whose backend the scheduler chooses, or that runs on the cluster's own workers.
    private func chosen(_ demand: Demand, _ placement: PlacementRequest) -> Demand {
        // Other engines run no Swift functions, commands or drivers, so there is no choice.
        if !placement.drives.isEmpty { return demand }
        if case .swift = requirements[demand.base] { return demand }
        if case .command = requirements[demand.base] { return demand }
        var demand = demand
        demand.isNative = placement.backend == BackendTable.native
        if !demand.isNative { demand.kind = placement.kind }
        return demand
    }

    /// The requirement of a task that asks for an engine.
    /// - Parameter base: what it would require without that.
    private func internRequested(
        _ demand: Demand, insteadOf base: RequirementID, _ placement: PlacementRequest
    ) throws(SubmitRefusal) -> RequirementID {
        var (asked, other) = (demand, demand)
        other.base = base
        other.requestedBase = demand.base
        other.kind = placement.kind
        // Conversions of pickled values have the base requirement, and may always run elsewhere.
        var plain = Demand(base: base)
        plain.requestedBase = demand.base
        absorb(.backend(.substituteDefined(demand.base, try intern(plain))))
        asked.isStrict = !placement.fallback
        asked.kind = placement.kind
        let requirement = try intern(asked)
        if placement.fallback { absorb(.backend(.substituteDefined(requirement, try intern(other)))) }
        return requirement
    }

    /// A stored task asked for this backend before the scheduler was restarted.
    func recall(_ placement: PlacementRequest, _ requirement: RequirementID) {
        guard case .backend = requirements.base(requirements[requirement]),
            let number = backends.number(of: placement.backend)
        else { return }
        absorb(.backend(.expected(number, namedBy: requirement, within: Limits.fallbackDelay)))
    }

    /// The base requirements that the worker meets. If it represents another engine, those that name the
    /// engine, and those of ordinary tasks, which it gets by choice.
    func provisions(
        _ hello: Hello, _ about: PeerDescription
    ) throws(HelloRefusal) -> (own: [RequirementID], byChoice: [RequirementID]) {
        var requirements: [Requirement] = []
        if let python = about.python { requirements += [.pickle(python: python), .anyPython] }
        if !about.drives.isEmpty {
            return (try numbers(of: requirements.compactMap { $0.driving(about.drives) }), [])
        }
        let ordinary = about.backend.isEmpty ? [] : requirements
        if !about.backend.isEmpty { requirements = requirements.compactMap { $0.on(about.backend) } }
        requirements += WorkerPeer.names(hello.fields["swift"]?.string).map { .swift(function: $0.exact) }
        if hello.fields["commands"]?.flag == true { requirements.append(.command) }
        return (try numbers(of: requirements), try numbers(of: ordinary))
    }

    private func numbers(of requirements: [Requirement]) throws(HelloRefusal) -> [RequirementID] {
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
    func resources(_ hello: Hello, slots: UInt64) throws(HelloRefusal) -> Resources {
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

    func labels(_ hello: Hello) throws(HelloRefusal) -> [UInt32] {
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
}
