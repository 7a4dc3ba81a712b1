// Assigns the devices (GPUs) of a worker to attempts.
//
// A worker that offers n GPUs has the devices 0..<n. A request for whole GPUs gets the free devices with the
// lowest numbers, which are not shared. A request for a part of a GPU gets a device that is shared with
// others: of all devices with enough capacity left, the one with the least, so that other devices stay free.
//
// The sum of the remaining capacity would be misleading: if 0.6 is taken on each of two devices, 0.8 is left
// in total, but no device has another 0.6. Therefore the free capacity of a worker is its *room*: all free
// devices, plus the largest remainder of any other device. A request, which is for whole devices or for less
// than one, fits exactly if it does not exceed the room.

import TaskModel

struct DeviceBank {
    /// The remaining capacity of each device, in thousandths.
    private(set) var left: [UInt64]
    /// The devices of which nothing is taken, as a bit set.
    private var free: UInt64
    private(set) var room: UInt64

    static let whole: UInt64 = 1_000

    init(count: Int) {
        precondition(count > 0 && count <= Limits.devicesPerWorkerMax, "devices within their limit")
        left = Array(repeating: Self.whole, count: count)
        free = UInt64.max >> UInt64(64 - count)
        room = UInt64(count) * Self.whole
    }

    /// Takes this amount, for which there must be room. Returns the devices as a bit set.
    mutating func take(_ amount: UInt64) -> UInt64 {
        precondition(amount > 0 && amount <= room, "nothing is taken for which there is no room")
        var devices: UInt64 = 0
        if amount < Self.whole {
            devices = 1 << UInt64(bestFit(amount))
        } else {
            var rest = free
            for _ in 0..<(amount / Self.whole) {
                devices |= rest & (0 &- rest)
                rest &= rest - 1
            }
        }
        change(devices) { $0 -= min(amount, Self.whole) }
        return devices
    }

    /// Takes this amount of the given devices. Returns false if they do not have it.
    mutating func take(_ amount: UInt64, of devices: UInt64) -> Bool {
        let share = min(amount, Self.whole)
        let fitting = left.indices.count { devices & 1 << UInt64($0) != 0 && left[$0] >= share }
        guard fitting == devices.nonzeroBitCount, UInt64(fitting) * share == amount else { return false }
        change(devices) { $0 -= share }
        return true
    }

    /// Releases the devices that `take` returned for this amount.
    mutating func release(_ amount: UInt64, of devices: UInt64) {
        change(devices) { $0 += min(amount, Self.whole) }
    }

    private func bestFit(_ amount: UInt64) -> Int {
        var best: Int?
        for device in left.indices where left[device] >= amount {
            if best.map({ left[device] < left[$0] }) ?? true { best = device }
        }
        guard let best else { preconditionFailure("room for a part is on one device") }
        return best
    }

    private mutating func change(_ devices: UInt64, _ body: (inout UInt64) -> Void) {
        var most: UInt64 = 0
        for device in left.indices {
            let bit: UInt64 = 1 << UInt64(device)
            if devices & bit != 0 { body(&left[device]) }
            if left[device] == Self.whole {
                free |= bit
            } else {
                free &= ~bit
                most = max(most, left[device])
            }
        }
        room = UInt64(free.nonzeroBitCount) * Self.whole + most
    }
}

/// The devices of all workers, and of all attempts. Workers and tasks without GPUs have no entries.
struct DeviceTable {
    private var banks: [DeviceBank?] = []
    private var ofTask: [TaskRow: UInt64] = [:]

    /// The number of attempts that have devices.
    var takerCount: Int { ofTask.count }

    subscript(worker: WorkerRow) -> DeviceBank? { worker < banks.count ? banks[Int(worker)] : nil }

    func devices(of task: TaskRow) -> UInt64 { ofTask[task] ?? 0 }

    mutating func open(_ worker: WorkerRow, gpus: UInt64) {
        guard gpus > 0 || worker < banks.count else { return }
        precondition(Resources.areDevices(offered: gpus), "a worker offers whole devices within their limit")
        while banks.count <= Int(worker) { banks.append(nil) }
        banks[Int(worker)] = gpus == 0 ? nil : DeviceBank(count: Int(gpus / DeviceBank.whole))
    }

    mutating func take(_ amount: UInt64, for task: TaskRow, of worker: WorkerRow) {
        guard let devices = banks[Int(worker)]?.take(amount), ofTask[task] == nil else {
            preconditionFailure("a task has the devices of one worker")
        }
        ofTask[task] = devices
    }

    mutating func release(_ amount: UInt64, of task: TaskRow, on worker: WorkerRow) {
        guard let devices = ofTask.removeValue(forKey: task) else {
            preconditionFailure("a task releases the devices that it has")
        }
        banks[Int(worker)]?.release(amount, of: devices)
    }

    mutating func exchange(_ amount: UInt64, of task: TaskRow, on worker: WorkerRow, for devices: UInt64) {
        release(amount, of: task, on: worker)
        guard banks[Int(worker)]?.take(amount, of: devices) == true else {
            return take(amount, for: task, of: worker)
        }
        ofTask[task] = devices
    }
}

extension Resources {
    /// One GPU.
    package static let wholeDevice = DeviceBank.whole

    /// Whether a task may ask for this amount of `gpu`: whole devices, or a part of one.
    package static func areDevices(asked amount: UInt64) -> Bool {
        amount < DeviceBank.whole || amount % DeviceBank.whole == 0
    }

    /// Whether a worker may offer this amount of `gpu`.
    package static func areDevices(offered amount: UInt64) -> Bool {
        amount % DeviceBank.whole == 0 && amount <= UInt64(Limits.devicesPerWorkerMax) * DeviceBank.whole
    }
}

extension Placement {
    /// Assigns devices to an attempt that asks for GPUs. Called after `take`.
    mutating func takeDevices(_ amount: UInt64, for task: TaskRow, of worker: WorkerRow) {
        devices.take(amount, for: task, of: worker)
        countDevices(of: worker)
    }

    /// Releases the devices of an attempt. Called after `release`.
    mutating func releaseDevices(_ amount: UInt64, of task: TaskRow, on worker: WorkerRow) {
        devices.release(amount, of: task, on: worker)
        countDevices(of: worker)
    }

    /// Gives an attempt these devices instead of its own, if they have room for it.
    mutating func exchangeDevices(
        _ amount: UInt64, of task: TaskRow, on worker: WorkerRow, for others: UInt64
    ) {
        devices.exchange(amount, of: task, on: worker, for: others)
        countDevices(of: worker)
    }

    /// GPU capacity that no other attempt could use counts as taken.
    private mutating func countDevices(of worker: WorkerRow) {
        let room = devices[worker]?.room ?? 0
        rooms[Int(worker)].taken[Resources.gpu] = rooms[Int(worker)].total[Resources.gpu] - room
    }
}

extension Scheduler {
    /// The devices that are assigned to the current attempt of the task, as a bit set. 0 if it asked for
    /// none, or if no worker has the task.
    package func devices(of task: TaskHandle) -> UInt64 {
        guard tasks.isCurrent(task), !demands.isPlain(tasks[task.row].requirement) else { return 0 }
        return placement.devices.devices(of: task.row)
    }

    /// The thousandths of a GPU that the task asks for; nil unless it asks for a part of one.
    package func deviceShare(of task: TaskHandle) -> UInt64? {
        guard tasks.isCurrent(task) else { return nil }
        let asked = demands.resources(tasks[task.row].requirement)[Resources.gpu]
        return asked > 0 && asked < DeviceBank.whole ? asked : nil
    }
}
