import SchedulerCore
import SessionTransport
import TaskModel
import Wire

/// The names of backends. Their numbers are used by the core and in outcomes.
struct BackendTable {
    /// The cluster's own workers, which have the number 0.
    static let native = "native"

    private(set) var names = [native]
    /// Why an engine is unavailable, in the words of its worker.
    var problems: [String: String] = [:]

    /// Nil if there are too many (`Limits.backendsMax`).
    mutating func number(of name: String) -> UInt8? {
        if let number = names.firstIndex(of: name) { return UInt8(number) }
        guard names.count <= Limits.backendsMax else { return nil }
        names.append(name)
        return UInt8(names.count - 1)
    }

    func name(_ number: UInt8) -> String { Int(number) < names.count ? names[Int(number)] : "\(number)" }

    var all: [BackendName] {
        names.indices.map { BackendName(number: UInt8($0), name: names[$0]) }
    }

    /// The kinds of work that an engine is made for. It runs them until they have been measured.
    static func kinds(suiting name: String) -> [WorkKind] {
        switch name {
        case "ray": [.cpu, .ml, .gpu]
        case "dask": [.dataframe, .io]
        case "celery": [.background]
        default: []
        }
    }
}

extension SchedulerLoop {
    /// Refuses a worker that only reports why its engine is unavailable, and keeps the reason.
    mutating func checkAvailable(_ hello: Hello) throws(HelloRefusal) {
        guard let name = hello.fields["backend"]?.string else { return }
        backends.problems[name] = nil
        guard let problem = hello.fields["unavailable"]?.string else { return }
        if backends.problems.count < Limits.backendsMax, name.utf8.count <= Limits.fieldNameBytesMax {
            backends.problems[name] = problem
        }
        throw HelloRefusal(
            code: .role, field: "unavailable", message: "the backend \(name) is unavailable: \(problem)")
    }

    /// The number of a worker's backend.
    mutating func backend(_ about: PeerDescription) throws(HelloRefusal) -> UInt8 {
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
        announceBackends()
        return number
    }

    /// For the welcome of a client: the engines that have joined, have tried to, or are expected.
    var engineFields: [Field] {
        let names = configuration.expectedBackends.union(backends.names.dropFirst() + backends.problems.keys)
        return names.isEmpty ? [] : [Field("engines", .string(names.sorted().joined(separator: "\n")))]
    }

    /// The demand of a task whose backend the scheduler chooses, or that runs on the cluster's own workers.
    func chosen(_ demand: Demand, _ placement: PlacementRequest) -> Demand {
        // Other engines run no Swift functions and no commands, so there is no choice.
        if case .swift = requirements[demand.base] { return demand }
        if case .command = requirements[demand.base] { return demand }
        var demand = demand
        demand.isNative = placement.backend == BackendTable.native
        if !demand.isNative { demand.kind = placement.kind }
        return demand
    }

    /// The requirement of a task that asks for an engine.
    /// - Parameter base: what it would require without that.
    mutating func internRequested(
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
    mutating func recall(_ placement: PlacementRequest, _ requirement: RequirementID) {
        guard case .backend = requirements.base(requirements[requirement]),
            let number = backends.number(of: placement.backend)
        else { return }
        absorb(.backend(.expected(number, namedBy: requirement, within: Limits.fallbackDelay)))
    }
}
