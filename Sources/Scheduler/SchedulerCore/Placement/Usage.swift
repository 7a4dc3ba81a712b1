// The resources that a worker has and those that are taken, for listings and explanations.

import TaskModel

package struct WorkerUsage: Equatable, Sendable {
    package var offered: Resources
    /// What the running attempts take, without those that wait at the worker.
    package var taken: Resources
    /// What is taken of each device, in thousandths.
    package var devices: [UInt64]
}

extension Scheduler {
    package func usage(of worker: WorkerHandle) -> WorkerUsage? {
        guard workers.isCurrent(worker) else { return nil }
        let (row, member) = (workers[worker.row], placement.members[Int(worker.row)])
        let room = placement.rooms[Int(worker.row)]
        let running = min(row.held.count, row.slots)
        var taken =
            room.taken + Resources(cpu: UInt64(running - member.special) * Resources.plain[Resources.cpu])
        let devices = (placement.devices[worker.row]?.left ?? []).map { DeviceBank.whole - $0 }
        taken[Resources.gpu] = devices.reduce(0, +)
        return WorkerUsage(offered: room.total, taken: taken, devices: devices)
    }
}
