// A task with the option `drives` runs on the driver worker of its engine; see docs/internals/drivers.md.
// The process that is connected to the engine starts that worker when the scheduler first asks for it.

import SchedulerCore
import SessionTransport
import TaskModel
import Wire

extension Limits {
    /// How long drivers wait for their worker. Its engine may have to start first.
    static let driverWorkerStartMax = Interval.seconds(90)
}

final class DriverWorkers: Part {
    static let engines = ["ray", "dask", "celery"]

    let tables: Tables
    /// The requirements that drivers have had, by engine.
    private var wanted: [String: Set<RequirementID>] = [:]

    init(_ tables: Tables) { self.tables = tables }

    /// The requirement that a task has in place of `base` because it drives this engine.
    func base(_ base: RequirementID, driving engine: String) throws(SubmitRefusal) -> RequirementID {
        guard let requirement = requirements[base].driving(engine) else {
            throw SubmitRefusal(
                reason: .unservable,
                message: "a Swift function cannot drive \(engine), which has a client only for Python: give "
                    + "the option drives to the Python task, interpreter or command that it uses")
        }
        guard let id = requirements.id(of: requirement) else {
            throw SubmitRefusal(
                reason: .limitExceeded,
                message: "more than \(Limits.requirementsMax) different functions, Pythons and backends are "
                    + "named (requirementsMax)")
        }
        if wanted[engine, default: []].insert(id).inserted { ask(engine) }
        return id
    }

    func joined(_ worker: WorkerPeer) {
        if wanted[worker.about.backend] != nil { ask(worker.about.backend) }
    }

    private func isKnown(_ engine: String) -> Bool {
        configuration.driverHosts[engine] != nil || configuration.expectedBackends.contains(engine)
            || backends.names.contains(engine) || backends.problems[engine] != nil
    }

    private func ask(_ engine: String) {
        let patience = (isKnown(engine) ? nil : configuration.unservableGrace) ?? Limits.driverWorkerStartMax
        for id in wanted[engine] ?? [] { absorb(.backend(.onDemand(id, within: patience))) }
        // A host comes first, because only it can make its nodes lend their cpus to the drivers.
        if let start = configuration.driverHosts[engine] { return start() }
        for worker in peers.allWorkers()
        where worker.about.backend == engine && worker.about.startsDrivers && !worker.isClosed {
            worker.link.write(ServiceMessage(service: "drivers", []))
        }
    }

    /// Why no driver worker has this Python, or any if it is nil, and what to do.
    func remedy(_ engine: String, python: String?) -> String {
        let present = peers.allWorkers().first { $0.about.drives == engine }?.about.python
        if let python, let present, present != python {
            return "the drivers of \(engine) run Python \(present): use the same version for the client"
        }
        if let problem = backends.problems[engine] { return "the backend \(engine) reports: \(problem)" }
        if isKnown(engine) {
            return "the driver worker of \(engine) has not joined: check that the engine answers, and that "
                + "its backend has this release of Isthmus and allows drivers (ISTHMUS_DRIVER_SLOTS); "
                + "the log of the backend or scheduler says more"
        }
        if !configuration.pools(on: engine).isEmpty {
            return "the drivers of \(engine) would run beside the scheduler, where they could read its keys: "
                + "to allow that, start the scheduler with ISTHMUS_DRIVER_SLOTS=8"
        }
        return "the cluster does not know \(engine): connect it with the client's argument backends or on, "
            + "or with `isthmus worker --backend ADDRESS`"
    }
}

extension SubmitOptions {
    /// Why the other options do not suit a driver; nil if they do, or if the task is none.
    var driverRefusal: SubmitRefusal? {
        if placement.drives.isEmpty { return nil }
        let why: String
        if !["", BackendTable.native].contains(placement.backend) {
            why = "a driver runs beside its engine, and not in it: leave out the option backend"
        } else if sharing.callee != nil {
            why = "a call runs where its actor is: give the option drives to the actor instead"
        } else if sharing.actor == nil, sharing.concurrency > 1 {
            why = "each driver has a process of its own: leave out the option concurrency, or use an actor"
        } else {
            return nil
        }
        return SubmitRefusal(reason: .malformed, message: why)
    }
}
