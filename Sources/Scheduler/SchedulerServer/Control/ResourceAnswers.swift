// The resources that workers offer, and how much of them is in use.

import SchedulerCore
import TaskModel

extension SchedulerLoop {
    /// The resources of one worker, without those that it does not have.
    func resources(of worker: WorkerPeer) -> [ResourceUse] {
        guard let usage = core.usage(of: worker.handle) else { return [] }
        return requirements.resourceNames.indices.compactMap { kind in
            guard usage.offered[kind] > 0 else { return nil }
            return ResourceUse(
                name: requirements.resourceNames[kind], offered: usage.offered[kind], taken: usage.taken[kind]
            )
        }
    }

    func gpus(of worker: WorkerPeer) -> [ResourceUse] {
        let taken = core.usage(of: worker.handle)?.devices ?? []
        return taken.indices.map { place in
            let name = place < worker.gpuNames.count ? worker.gpuNames[place] : "\(place)"
            return ResourceUse(name: name, offered: Resources.wholeDevice, taken: taken[place])
        }
    }

    /// The sum over all workers that accept tasks.
    func allResources() -> [ResourceUse] {
        var sums: [ResourceUse] = []
        for worker in peers.allWorkers() where !worker.isDraining {
            for use in resources(of: worker) {
                if let place = sums.firstIndex(where: { $0.name == use.name }) {
                    sums[place].offered += use.offered
                    sums[place].taken += use.taken
                } else {
                    sums.append(use)
                }
            }
        }
        return sums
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
