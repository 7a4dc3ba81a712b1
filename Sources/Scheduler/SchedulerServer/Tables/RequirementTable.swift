import ObjectStore
import SchedulerCore
import TaskModel

/// What a task requires of its worker. The core only compares the numbers of requirements; their content is
/// stored here.
enum Requirement: Hashable, Sendable {
    /// The worker must read pickles, so its minor version of Python must be that of the client.
    case pickle(python: String)
    /// Everything is in neutral form, so any version of Python will do.
    case anyPython
    case swift(function: ExactName)
    /// The worker must run programs.
    case command
    /// A backend, and the version of Python whose pickles it must read, if any.
    case backend(String, python: String?)
    /// The driver worker of an engine, and likewise a version of Python.
    case driver(String, python: String?)
    /// One of the above, with specific resources or labels.
    case refined(Demand)
}

extension Requirement {
    /// The same requirement for a backend; nil if no backend can meet it.
    func on(_ backend: String) -> Requirement? {
        switch self {
        case .pickle(let python): .backend(backend, python: python)
        case .anyPython: .backend(backend, python: nil)
        case .swift, .command, .backend, .driver, .refined: nil
        }
    }

    /// The same requirement for a driver of an engine; nil if such a task cannot be one.
    func driving(_ engine: String) -> Requirement? {
        switch self {
        case .pickle(let python): .driver(engine, python: python)
        case .anyPython, .command: .driver(engine, python: nil)
        case .swift, .backend, .driver, .refined: nil
        }
    }

    /// Whether no worker of the autoscaler's pools can meet this base.
    var needsEngine: Bool {
        switch self {
        case .backend, .driver: true
        case .pickle, .anyPython, .swift, .command, .refined: false
        }
    }
}

/// Assigns small numbers to requirements, to the names of resources and to labels. Refinements, names and
/// labels are removed when nothing uses them; see `Placements.makeRoomForRequirements`. So are the Swift
/// functions that no worker has ever had. Other bases stay.
final class RequirementTable {
    private static let builtIn = ["cpu", "memory", "gpu"]

    private var all: [Requirement] = []
    private var numbers: [Requirement: UInt32] = [:]
    /// Only refinements get these again.
    private var retired: [RequirementID] = []
    /// The Swift functions that only clients have named, with the number of their definitions.
    private var unoffered: [RequirementID: Int] = [:]
    /// Only such functions get these again: the core knows nothing of them but that no worker has them.
    private var unnamed: [RequirementID] = []
    private(set) var refinements = 0
    private var kinds = NameTable(builtIn, capacity: Limits.resourceKindsMax)
    private var labelNumbers = NameTable([], capacity: Limits.labelsMax)
    /// The number of refinements and labels that the last removal has left.
    private var remained = 0

    /// By number. The name of a number that is not in use is empty.
    var resourceNames: [String] { kinds.names }
    var labels: [String] { labelNumbers.names }

    /// Nil if the table is full (`Limits.requirementsMax`).
    func id(of requirement: Requirement) -> RequirementID? {
        if let number = numbers[requirement] {
            keep(RequirementID(number))
            return RequirementID(number)
        }
        guard all.count < Limits.requirementsMax else { return nil }
        let number = UInt32(all.count)
        numbers[requirement] = number
        all.append(requirement)
        return RequirementID(number)
    }

    /// Like `id(of:)`, for a client's definition of a Swift function, which has it until `release`.
    func retain(swift name: String) -> RequirementID? {
        let requirement = Requirement.swift(function: name.exact)
        if let number = numbers[requirement] {
            if let count = unoffered[RequirementID(number)] { unoffered[RequirementID(number)] = count + 1 }
            return RequirementID(number)
        }
        guard let id = unnamed.popLast() ?? id(of: requirement) else { return nil }
        (all[Int(id.rawValue)], numbers[requirement], unoffered[id]) = (requirement, id.rawValue, 1)
        return id
    }

    /// A worker has met the requirement, so lineages may need it after its definitions are gone.
    func keep(_ id: RequirementID) {
        if !unoffered.isEmpty { unoffered[id] = nil }
    }

    func release(_ id: RequirementID) {
        guard let count = unoffered[id] else { return }
        unoffered[id] = count > 1 ? count - 1 : nil
        guard count == 1 else { return }
        numbers[self[id]] = nil
        unnamed.append(id)
    }

    /// The number of a refinement that already exists.
    func known(_ demand: Demand) -> RequirementID? { numbers[.refined(demand)].map { RequirementID($0) } }

    /// Nil if there are too many (`Limits.refinementsMax`).
    func add(_ demand: Demand) -> RequirementID? {
        guard refinements < Limits.refinementsMax, let id = retired.popLast() ?? id(of: .refined(demand))
        else { return nil }
        (all[Int(id.rawValue)], numbers[.refined(demand)]) = (.refined(demand), id.rawValue)
        refinements += 1
        return id
    }

    subscript(id: RequirementID) -> Requirement { all[Int(id.rawValue)] }

    /// The base of a refinement, or the requirement itself if it is a base.
    func base(_ requirement: Requirement) -> Requirement {
        if case .refined(let demand) = requirement { return self[demand.base] }
        return requirement
    }

    /// Nil if there are too many kinds (`Limits.resourceKindsMax`).
    func kind(ofResource name: String) -> Int? { kinds.number(of: name) }

    /// Nil if there are too many (`Limits.labelsMax`).
    func number(ofLabel label: String) -> UInt32? { labelNumbers.number(of: label).map(UInt32.init) }

    /// Whether one more task or worker with these resources and labels may not fit, or the table has doubled
    /// since the last removal and has more than so many entries. With 0, it is always crowded.
    func isCrowded(resources: [String], labels: [String], keptMin: Int) -> Bool {
        // A task that asks for an engine has three refinements.
        keptMin == 0 || refinements + 3 > Limits.refinementsMax || !kinds.hasRoom(for: resources)
            || !labelNumbers.hasRoom(for: labels)
            || refinements + labelNumbers.count > max(keptMin, 2 * remained)
    }

    func keepOnly(_ inUse: RequirementsInUse) {
        for id in inUse.retired { numbers[self[id]] = nil }
        retired += inUse.retired.reversed()
        refinements -= inUse.retired.count
        kinds.keep { $0 < Self.builtIn.count || inUse.kinds.contains($0) }
        labelNumbers.keep { inUse.labels.contains(UInt32($0)) }
        remained = refinements + labelNumbers.count
    }
}

/// Numbers for a limited number of names. Those of removed names are used again.
private struct NameTable {
    private(set) var names: [String] = []
    private var numbers: [ExactName: Int] = [:]
    private var free: [Int] = []
    private let capacity: Int

    init(_ names: [String], capacity: Int) {
        self.capacity = capacity
        for name in names { _ = number(of: name) }
    }

    var count: Int { numbers.count }

    func hasRoom(for names: [String]) -> Bool { count + names.count { numbers[$0] == nil } <= capacity }

    mutating func number(of name: String) -> Int? {
        if let number = numbers[name] { return number }
        guard count < capacity else { return nil }
        let number = free.popLast() ?? names.count
        if number == names.count { names.append(name) } else { names[number] = name }
        numbers[name] = number
        return number
    }

    mutating func keep(where isUsed: (Int) -> Bool) {
        for number in numbers.values.sorted(by: >) where !isUsed(number) {
            numbers[names[number]] = nil
            names[number] = ""
            free.append(number)
        }
    }
}

extension RequirementTable {
    /// Completes "a worker with …".
    func describe(_ requirement: Requirement) -> String {
        switch requirement {
        case .pickle(let python): return "Python \(python)"
        case .anyPython: return "Python"
        case .swift(let function): return "the Swift function \(function)"
        case .command: return "the permission to run commands"
        case .backend(let name, let python):
            return "the backend \(name)" + (python.map { " and Python \($0)" } ?? "")
        case .driver(let name, let python):
            return "a connection to \(name) for drivers" + (python.map { " and Python \($0)" } ?? "")
        case .refined(let demand):
            var parts = [describe(self[demand.base])] + amounts(demand.resources)
            parts += demand.labels.map { "the label \(labels[Int($0)])" }
            parts += demand.avoids.map { "not the label \(labels[Int($0)])" }
            if let store = demand.store { parts.append("an object store above \(sizeText(store.exceeds))") }
            if let unfit = demand.unfit {
                parts.append("the packages that it has missed on \(unfit.workers.count) of the workers")
            }
            return parts.joined(separator: ", ")
        }
    }

    /// The amounts that differ from the default of one cpu, for example "2 cpu" and "1 gpu".
    func amounts(_ resources: Resources) -> [String] {
        resourceNames.indices.compactMap { kind in
            resources[kind] == Resources.plain[kind] ? nil : amount(resources[kind], kind)
        }
    }

    func amount(_ amount: UInt64, _ kind: Int) -> String {
        if kind == Resources.memory { return "\(sizeText(amount, .exact)) of memory" }
        return "\(decimal(thousandths: amount)) \(resourceNames[kind])"
    }
}
