// What requirements ask of a worker in addition to an executor that can run the function.
//
// A requirement is either a *base* (an executor of some kind, one cpu, on any worker) or a *refinement* of a
// base, with other resources, or with labels that the worker must have or must not have. The server assigns
// their numbers, so tasks that ask for the same share one requirement. Whether a worker can serve a
// requirement is then determined once per worker instead of once per task.

package import TaskModel

/// The content of a refinement.
package struct Demand: Hashable, Sendable {
    package var base: RequirementID
    /// Everything that the task occupies while a worker holds it.
    package var resources: Resources
    /// The numbers of labels, which the server assigns.
    package var labels: [UInt32]
    package var avoids: [UInt32]
    /// Whether to prefer workers that hold few tasks of the same function and session.
    package var isSpread: Bool
    /// What kind of work it is, for the choice of a backend.
    package var kind = WorkKind.unknown
    /// Whether only the cluster's own workers may run the task.
    package var isNative = false
    /// Whether the task is refused when the engine that it asks for is away. Only distinguishes its
    /// requirement from the base, which has a substitute.
    package var isStrict = false
    /// For tasks whose engine is away: the base that names this engine.
    package var requestedBase: RequirementID?
    /// For tasks that have turned out to be too large for some object stores.
    package var store: StoreDemand?
    /// For tasks that some workers have turned out to lack something for.
    package var unfit: UnfitWorkers?
    /// Whether the task keeps an executor for guests, which explains why no engine can run it.
    package var needsHost = false

    package init(
        base: RequirementID, resources: Resources = .plain, labels: [UInt32] = [], avoids: [UInt32] = [],
        isSpread: Bool = false
    ) {
        self.isSpread = isSpread
        self.base = base
        self.resources = resources
        self.labels = labels
        self.avoids = avoids
    }
}

struct Demands: ~Copyable {
    private var refinements: [Demand?] = []
    /// The refinements of each base.
    private var refinementsOf: [[RequirementID]] = []
    private var isPlainRow: [Bool] = []
    private var isSpreadRow: [Bool] = []

    subscript(requirement: RequirementID) -> Demand? {
        requirement < refinements.count ? refinements[Int(requirement)] : nil
    }

    /// Whether its tasks take one cpu and nothing else.
    func isPlain(_ requirement: RequirementID) -> Bool {
        requirement >= isPlainRow.count || isPlainRow[Int(requirement)]
    }

    func isSpread(_ requirement: RequirementID) -> Bool {
        requirement < isSpreadRow.count && isSpreadRow[Int(requirement)]
    }

    func base(_ requirement: RequirementID) -> RequirementID { self[requirement]?.base ?? requirement }
    func resources(_ requirement: RequirementID) -> Resources { self[requirement]?.resources ?? .plain }

    func refinements(of base: RequirementID) -> [RequirementID] {
        base < refinementsOf.count ? refinementsOf[Int(base)] : []
    }

    mutating func define(_ requirement: RequirementID, _ demand: Demand) {
        let base = Int(demand.base)
        while refinements.count <= Int(requirement) {
            refinements.append(nil)
            isPlainRow.append(true)
            isSpreadRow.append(false)
        }
        precondition(refinements[Int(requirement)] == nil, "a requirement is defined once")
        refinements[Int(requirement)] = demand
        isPlainRow[Int(requirement)] = demand.resources == .plain
        isSpreadRow[Int(requirement)] = demand.isSpread
        while refinementsOf.count <= base { refinementsOf.append([]) }
        refinementsOf[base].append(requirement)
    }

    mutating func remove(_ retired: Set<RequirementID>) {
        for requirement in retired {
            let index = Int(requirement)
            (refinements[index], isPlainRow[index], isSpreadRow[index]) = (nil, true, false)
        }
        for base in refinementsOf.indices { refinementsOf[base].removeAll(where: retired.contains) }
    }
}

/// What a worker offers.
struct Offer {
    /// The bases whose executors the worker has, in order.
    var provides: [RequirementID]
    var resources: Resources
    var labels: [UInt32]
    /// The bases of ordinary tasks that the worker's engine can run. As engines do not know what a task
    /// takes, this is only for plain tasks.
    var byChoice: [RequirementID] = []
    /// The size of its object store; 0 without one.
    var storeBytes = 0
    /// Nil for a worker that is only expected.
    var worker: SessionID?

    /// Whether the worker could run a task with this requirement if it had no other tasks.
    func serves(_ requirement: RequirementID, _ demands: borrowing Demands) -> Bool {
        guard let demand = demands[requirement] else {
            return (provides.contains(requirement) || byChoice.contains(requirement))
                && Resources.plain.fits(in: resources)
        }
        if let store = demand.store, storeBytes <= store.exceeds { return false }
        if let worker, demand.unfit?.workers.contains(worker) == true { return false }
        let isChosen =
            byChoice.contains(demand.base) && demand.resources == .plain && !demand.isNative
        guard provides.contains(demand.base) || isChosen, demand.resources.fits(in: resources) else {
            return false
        }
        for label in demand.labels where !labels.contains(label) { return false }
        for label in demand.avoids where labels.contains(label) { return false }
        return true
    }

    /// All requirements that the worker could serve, in order.
    func served(_ demands: borrowing Demands) -> [RequirementID] {
        var served: [RequirementID] = []
        for base in provides + byChoice {
            if serves(base, demands) { served.append(base) }
            for refinement in demands.refinements(of: base) where serves(refinement, demands) {
                served.append(refinement)
            }
        }
        return served.sorted()
    }
}

extension Scheduler {
    /// Defines a requirement as a refinement of a base, before any task uses it. O(workers).
    package mutating func refine(_ requirement: RequirementID, _ demand: Demand) {
        precondition(
            Resources.areDevices(asked: demand.resources[Resources.gpu]), "gpus are whole, or a part of one")
        demands.define(requirement, demand)
        backends.define(
            requirement,
            BackendProfile(
                base: demand.base, kind: demand.kind, isNative: demand.isNative,
                requestedBase: demand.requestedBase ?? .none))
        if demand.resources != .plain { placement.index(demand.resources.scarcest) }
        placement.serve(requirement, demands)
        for worker in workers.rows.indices where workers.rows[worker].isOpen { refresh(WorkerRow(worker)) }
    }
}
