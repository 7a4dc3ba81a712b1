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
            && kind == .unknown
    }
}

/// Identifies a refinement that a client has used: the same base with the same option set.
struct RefinementKey: Hashable {
    let base: RequirementID
    let options: UInt32
}

extension SchedulerLoop {
    /// The requirement of a task with placement options.
    mutating func refine(
        _ base: RequirementID, _ placement: PlacementRequest, options: UInt32, of client: ClientPeer
    ) throws(SubmitRefusal) -> RequirementID {
        if placement.isPlain { return base }
        let key = RefinementKey(base: base, options: options)
        if let known = client.refinements[key] { return known }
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
    mutating func makeRoomForRequirements(resources: [String] = [], labels: [String] = []) {
        let keptMin = configuration.requirementsKeptMin
        guard requirements.isCrowded(resources: resources, labels: labels, keptMin: keptMin) else { return }
        // A burst of refused tasks must not cost a pass each. A standby has to take what its leader took.
        if isLeader, requirements.stayedCrowdedIn == counters.turns { return }
        let inUse = core.retireRefinements()
        requirements.keepOnly(inUse)
        if requirements.isCrowded(resources: resources, labels: labels, keptMin: keptMin) {
            requirements.stayedCrowdedIn = counters.turns
        }
        if inUse.retired.isEmpty { return }
        for client in peers.allClients() { client.refinements.removeAll() }
    }

    /// The same for a worker that joins.
    mutating func makeRoomForRequirements(of hello: Hello) {
        let resources = hello.fields.map(\.name).filter { $0.hasPrefix(PlacementRequest.prefix) }
        makeRoomForRequirements(
            resources: resources.map { String($0.dropFirst(PlacementRequest.prefix.count)) },
            labels: hello.placementLabels)
    }

    /// The number of a demand.
    mutating func intern(_ demand: Demand) throws(SubmitRefusal) -> RequirementID {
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

    private mutating func base(
        _ base: RequirementID, on backend: String
    ) throws(SubmitRefusal) -> RequirementID {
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
    mutating func expect(_ offer: ExpectedOffer) { core.expect(expectedWorker(offer)) }

    mutating func expectedWorker(_ offer: ExpectedOffer) -> ExpectedWorker {
        var worker = ExpectedWorker(resources: .plain)
        for (name, amount) in offer.resources.sorted(by: { $0.key < $1.key }) {
            if let kind = requirements.kind(ofResource: name) { worker.resources[kind] = amount }
        }
        worker.labels = offer.labels.compactMap { requirements.number(ofLabel: $0) }
        worker.poolLabel = offer.poolLabel.flatMap { requirements.number(ofLabel: $0) }
        return worker
    }

    private mutating func numbers(of labels: [String]) throws(SubmitRefusal) -> [UInt32] {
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
}
