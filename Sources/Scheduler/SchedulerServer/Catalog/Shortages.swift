// The texts for tasks that no connected worker can run. They say what the task needs, what the workers have,
// and what to do.

import SchedulerCore
import TaskModel

final class Shortages: Part {
    let tables: Tables
    private let placements: Placements

    init(_ tables: Tables, placements: Placements) {
        self.tables = tables
        self.placements = placements
    }

    /// Why a task was refused after it had become ready.
    func unservableText(_ task: TaskHandle, _ entry: TaskEntry) -> String {
        guard let requirement = core.snapshot(of: task)?.requirement else {
            return "task \(entry.id) was refused: no connected worker can run it"
        }
        if let holder = core.holder(neededBy: task) {
            return
                "task \(entry.id) was refused: it needs \(requirements.describe(requirements[requirement])), "
                + "which task \(core.id(of: holder)) has, and that task waits for this one, so neither could "
                + "continue; ask for less in one of them, or submit this task and wait for it elsewhere"
        }
        return "task \(entry.id) was refused: \(unservableText(requirement))"
    }

    /// What the refused task needs, and what the workers have.
    func unservableText(_ requirement: RequirementID) -> String {
        if let since = core.awaySince(requirement) { return absenceText(requirement, since: since) }
        if let text = enginesOnlyText(requirements[requirement]) { return text }
        let wanted = "it needs a worker with \(requirements.describe(requirements[requirement]))"
        if case .driver = requirements.base(requirements[requirement]) {
            return "\(wanted); \(remedy(requirements[requirement]))"
        }
        if peers.workerCount == 0 {
            return "\(wanted), and none that is expected has it; ask for less, or announce one that has it "
                + "with --expect"
                + placements.pools.remedy
        }
        let expected = configuration.expected.isEmpty ? "" : ", nor one that is expected,"
        let grace = configuration.unservableGrace ?? .zero
        let since = grace == .zero ? "" : "for \(roughText(grace)) "
        let have = grace == .zero ? "has" : "had"
        let missing: String
        if peers.workerCount > 1 {
            missing = "\(since)none of the \(peers.workerCount) connected workers\(expected) \(have) it"
        } else if expected.isEmpty {
            missing = "\(since)the only connected worker \(grace == .zero ? "does" : "did") not have it"
        } else {
            missing = "\(since)neither the only connected worker nor one that is expected \(have) it"
        }
        return "\(wanted), and \(missing); \(remedy(requirements[requirement]))"
    }

    /// The cause and the cure if a task needs one of the cluster's own workers, and there are only engines.
    private func enginesOnlyText(_ requirement: Requirement) -> String? {
        let workers = peers.allWorkers().filter(\.about.drives.isEmpty)
        let names = Set(workers.map(\.about.backend)).sorted()
        guard !names.isEmpty, !names.contains("") else { return nil }
        let cause: String
        switch (requirement, requirements.base(requirement)) {
        case (_, .backend), (_, .driver): return nil
        case (.refined(let demand), _) where demand.needsHost:
            cause = "actors, gangs and tasks with a concurrency need a worker of Isthmus"
        case (.refined(let demand), _) where demand.isNative:
            cause = "streams, cached tasks and those for the backend native need a worker of Isthmus"
        case (_, .pickle(let python)) where !workers.contains { $0.about.python == python }:
            cause = "it needs Python \(python), which no engine runs"
        case (_, .pickle), (_, .anyPython):
            cause =
                "without the option backend, it needs a worker of Isthmus with "
                + requirements.describe(requirement)
        default: cause = "it needs a worker of Isthmus with \(requirements.describe(requirement))"
        }
        return "\(cause), and only engines are connected (\(names.joined(separator: ", "))); start a worker "
            + "with `isthmus worker`, or let Ray or Dask host workers: Client(on=\"ray://HOST:10001\"), "
            + "Client(on=\"dask://HOST:8786\"), or the providers ray and dask of --autoscale"
    }

    /// What the workers have instead, and how to meet the requirement.
    func remedy(_ requirement: Requirement) -> String {
        if let text = enginesOnlyText(requirement) { return text }
        switch requirement {
        case .pickle, .anyPython:
            let have = peers.workerCount == 1 ? "it has" : "they have"
            return "\(have) \(pythonsPresent()): run the client with one of these, or start a worker with "
                + "--python"
        case .backend(let name, let python):
            let present = peers.allWorkers().first { $0.about.backend == name }?.about.python
            if let python, let present, present != python {
                return "\(name) runs Python \(present): use the same version for the client and the backend"
            }
            let names = Set(peers.allWorkers().map(\.about.backend)).subtracting([""]).sorted()
            let have =
                names.isEmpty ? "no engine is connected" : "connected are \(names.joined(separator: ", "))"
            return "\(have); \(remedy(forBackend: name))"
        case .driver(let name, let python): return placements.drivers.remedy(name, python: python)
        case .swift(let function):
            return "\(registered(near: function.text)); check the name, or start a worker with "
                + "`isthmus worker --swift EXECUTABLE` whose TaskRegistry contains it"
        case .command:
            return "start a worker with Python, or with `isthmus worker --commands`"
        case .refined(let demand):
            let able = peers.allWorkers().filter { has($0, requirements[demand.base]) }
            if able.isEmpty { return remedy(requirements[demand.base]) }
            let missing = missing(demand, of: able)
            let why = missing.isEmpty ? "no single worker has all of it" : missing.joined(separator: ", ")
            if case .driver = requirements[demand.base] {
                return "\(why); a driver runs beside its engine, so let its code ask the engine for resources"
            }
            return "\(why); ask for less, or start a worker that has it (--resource NAME=AMOUNT, --label "
                + "KEY=VALUE)" + placements.pools.remedy
        }
    }

    private func has(_ worker: WorkerPeer, _ base: Requirement) -> Bool {
        switch base {
        case .pickle(let python): worker.about.isNative && worker.about.python == python
        case .anyPython: worker.about.isNative && worker.about.python != nil
        case .backend(let name, let python):
            worker.about.backend == name && (python == nil || worker.about.python == python)
        case .driver(let name, let python):
            worker.about.drives == name && (python == nil || worker.about.python == python)
        case .swift(let function): worker.swiftFunctions.contains { $0.exact == function }
        case .command: worker.runsCommands
        case .refined: false
        }
    }

    /// The parts of the demand that none of these workers meets.
    private func missing(_ demand: Demand, of workers: [WorkerPeer]) -> [String] {
        var missing: [String] = []
        for kind in requirements.resourceNames.indices {
            let most = workers.map { $0.resources[kind] }.max() ?? 0
            guard demand.resources[kind] > most else { continue }
            let name = requirements.resourceNames[kind]
            let similar = requirements.resourceNames.first {
                $0 != name && $0.lowercased() == name.lowercased()
            }
            let hint = most == 0 ? similar.map { " (did you mean \($0)?)" } : nil
            missing.append("the most that one has is \(requirements.amount(most, kind))\(hint ?? "")")
        }
        for label in demand.labels.map({ requirements.labels[Int($0)] })
        where !workers.contains(where: { WorkerPeer.names($0.labels).map(\.exact).contains(label.exact) }) {
            missing.append("none has the label \(label)")
        }
        for label in demand.avoids.map({ requirements.labels[Int($0)] })
        where workers.allSatisfy({ WorkerPeer.names($0.labels).map(\.exact).contains(label.exact) }) {
            missing.append("all have the label \(label)")
        }
        return missing
    }

    /// The Python versions of the workers, for example "3.11 (2 workers), 3.12 (1 worker)".
    private func pythonsPresent() -> String {
        var found: [(python: String, workers: UInt32)] = []
        for worker in peers.allWorkers() where worker.about.isNative {
            let python = (worker.about.python ?? "no Python") + (worker.isDraining ? ", draining" : "")
            if let place = found.firstIndex(where: { $0.python == python }) {
                found[place].workers += 1
            } else {
                found.append((python, 1))
            }
        }
        return found.map { "\($0.python) (\(counted($0.workers, "worker")))" }.joined(separator: ", ")
    }

    /// The registered names that are most similar to this one.
    private func registered(near name: String) -> String {
        var names: Set<String> = []
        for worker in peers.allWorkers() { names.formUnion(worker.swiftFunctions) }
        if names.isEmpty { return "no Swift function is registered" }
        let nearest = names.map { (distance: editDistance($0, name), name: $0) }.sorted { $0 < $1 }
        let shown = nearest.prefix(Self.namesShownMax).map(\.name).joined(separator: ", ")
        return nearest.count > Self.namesShownMax
            ? "the nearest of \(nearest.count) registered names are \(shown)" : "registered are \(shown)"
    }

    private static var namesShownMax: Int { 3 }

    /// The engine that a requirement names.
    private func engine(_ requirement: RequirementID) -> String {
        if case .backend(let name, _) = requirements.base(requirements[requirement]) { return name }
        return "?"
    }

    func describeAbsence(
        _ requirement: RequirementID, since: Instant, until: Instant, mayFallBack: Bool
    ) -> String {
        let left = roughText(max(until - now, .zero))
        return
            "waits for the backend \(engine(requirement)), which has been away for "
            + "\(roughText(now - since)); "
            + (mayFallBack ? "it runs elsewhere in \(left)" : "it is refused in \(left) unless it returns")
            + (problem(of: engine(requirement)).map { "; \($0)" } ?? "")
    }

    /// Why a task is refused whose engine is away.
    private func absenceText(_ requirement: RequirementID, since: Instant) -> String {
        let name = engine(requirement)
        return
            "it asks for the backend \(name), which has been away for \(roughText(now - since)), and may not "
            + "run elsewhere, because of fallback=False or backend_options. If the engine was lost while it "
            + "had the task, the task may have run; \(remedy(forBackend: name))"
    }

    private func remedy(forBackend name: String) -> String {
        problem(of: name)
            ?? "start it with `isthmus worker --backend \(name)`, or leave the option backend out"
    }

    private func problem(of name: String) -> String? {
        backends.problems[name].map { "the backend reports: \($0)" }
    }

    /// Describes the GPUs of the workers that offer as many as the task asks for, for example "w1 has 2, all
    /// in use". Nil if the task is not waiting for GPUs.
    func describeGpusInUse(_ demand: Demand) -> String? {
        let asked = demand.resources[Resources.gpu]
        guard asked > 0 else { return nil }
        var parts: [String] = []
        for worker in peers.allWorkers() where !worker.isDraining && has(worker, requirements[demand.base]) {
            guard let usage = core.usage(of: worker.handle), demand.resources.fits(in: usage.offered) else {
                continue
            }
            guard let state = Self.stateOfGpus(usage.devices, asked: asked) else { return nil }
            parts.append("\(worker.displayName) has \(usage.devices.count), \(state)")
        }
        let shown = parts.prefix(Self.workersShownMax).joined(separator: "; ")
        let rest = parts.count - Self.workersShownMax
        if parts.isEmpty { return nil }
        return rest > 0 ? "\(shown); and so have \(rest) others" : shown
    }

    private static var workersShownMax: Int { 3 }

    /// Nil if there is room.
    private static func stateOfGpus(_ taken: [UInt64], asked: UInt64) -> String? {
        let free = taken.count { $0 == 0 }
        let left = taken.map { Resources.wholeDevice - $0 }.max() ?? 0
        if asked < Resources.wholeDevice {
            if asked <= left { return nil }
            return left == 0 ? "all in use" : "with at most \(decimal(thousandths: left)) of one left"
        }
        if UInt64(free) * Resources.wholeDevice >= asked { return nil }
        return free == 0 ? "all in use" : "of which \(free) \(free == 1 ? "is" : "are") free"
    }
}

/// The Levenshtein distance of two words: the number of insertions, deletions and substitutions between
/// them.
func editDistance(_ left: String, _ right: String) -> Int {
    let (left, right) = (Array(left.utf8), Array(right.utf8))
    var row = Array(0...right.count)
    for (i, byte) in left.enumerated() {
        var diagonal = row[0]
        row[0] = i + 1
        for (j, other) in right.enumerated() {
            let substituted = diagonal + (byte == other ? 0 : 1)
            diagonal = row[j + 1]
            row[j + 1] = min(substituted, row[j] + 1, diagonal + 1)
        }
    }
    return row[right.count]
}
