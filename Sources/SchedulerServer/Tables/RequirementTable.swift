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
    case swift(function: String)
    /// A backend, and the version of Python whose pickles it must read, if any.
    case backend(String, python: String?)
    /// One of the above, with specific resources or labels.
    case refined(Demand)
}

extension Requirement {
    /// The same requirement for a backend; nil if no backend can meet it.
    func on(_ backend: String) -> Requirement? {
        switch self {
        case .pickle(let python): .backend(backend, python: python)
        case .anyPython: .backend(backend, python: nil)
        case .swift, .backend, .refined: nil
        }
    }
}

/// Assigns numbers to requirements, from 0 in the order of their first use, and in the same way to the names
/// of resources and to labels. There are few of them, and they are never removed.
struct RequirementTable {
    private(set) var all: [Requirement] = []
    private var numbers: [Requirement: UInt32] = [:]
    private(set) var refinements = 0
    private(set) var resourceNames = ["cpu", "memory", "gpu"]
    private(set) var labels: [String] = []
    private var labelNumbers: [String: UInt32] = [:]

    /// Nil if the table is full (`Limits.requirementsMax`).
    mutating func id(of requirement: Requirement) -> RequirementID? {
        if let number = numbers[requirement] { return RequirementID(number) }
        guard all.count < Limits.requirementsMax else { return nil }
        let number = UInt32(all.count)
        numbers[requirement] = number
        all.append(requirement)
        return RequirementID(number)
    }

    /// The number of a refinement that already exists.
    func known(_ demand: Demand) -> RequirementID? { numbers[.refined(demand)].map { RequirementID($0) } }

    /// Nil if there are too many (`Limits.refinementsMax`).
    mutating func add(_ demand: Demand) -> RequirementID? {
        guard refinements < Limits.refinementsMax, let id = id(of: .refined(demand)) else { return nil }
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
    mutating func kind(ofResource name: String) -> Int? {
        if let kind = resourceNames.firstIndex(of: name) { return kind }
        guard resourceNames.count < Limits.resourceKindsMax else { return nil }
        resourceNames.append(name)
        return resourceNames.count - 1
    }

    /// Nil if there are too many (`Limits.labelsMax`).
    mutating func number(ofLabel label: String) -> UInt32? {
        if let number = labelNumbers[label] { return number }
        guard labels.count < Limits.labelsMax else { return nil }
        let number = UInt32(labels.count)
        labels.append(label)
        labelNumbers[label] = number
        return number
    }
}

extension RequirementTable {
    /// Completes "a worker with …".
    func describe(_ requirement: Requirement) -> String {
        switch requirement {
        case .pickle(let python): return "Python \(python)"
        case .anyPython: return "Python"
        case .swift(let function): return "the Swift function \(function)"
        case .backend(let name, let python):
            return "the backend \(name)" + (python.map { " and Python \($0)" } ?? "")
        case .refined(let demand):
            var parts = [describe(self[demand.base])] + amounts(demand.resources)
            parts += demand.labels.map { "the label \(labels[Int($0)])" }
            parts += demand.avoids.map { "not the label \(labels[Int($0)])" }
            if let store = demand.store { parts.append("an object store above \(sizeText(store.exceeds))") }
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
        if kind == Resources.memory { return "\(describeMemory(amount)) of memory" }
        return "\(decimal(thousandths: amount)) \(resourceNames[kind])"
    }
}

/// Formats a size the way people write it, for example "2 GiB" or "1.5 GB". The result is exact, so it is in
/// bytes if no unit fits.
func describeMemory(_ bytes: UInt64) -> String {
    let binary: [(String, UInt64)] = [
        ("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10),
    ]
    let decimal: [(String, UInt64)] = [
        ("TB", 1_000_000_000_000), ("GB", 1_000_000_000), ("MB", 1_000_000), ("kB", 1_000),
    ]
    if bytes == 0 { return "0 bytes" }
    for (unit, size) in binary where bytes.isMultiple(of: size) { return "\(bytes / size) \(unit)" }
    for (unit, size) in decimal where bytes >= size && bytes.isMultiple(of: size / 10) {
        let tenth = bytes / (size / 10) % 10
        return tenth == 0 ? "\(bytes / size) \(unit)" : "\(bytes / size).\(tenth) \(unit)"
    }
    return "\(bytes) bytes"
}
