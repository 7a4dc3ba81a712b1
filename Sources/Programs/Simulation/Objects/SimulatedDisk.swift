import ObjectStore
import TaskModel

/// A disk that is slow, fails, and damages what it holds.
final class SimulatedDisk: Disk {
    var failsWrites = false
    var lacksMemory = false
    var damagesNextRead = false
    /// Called when there is a result.
    var onResult: () -> Void = {}
    private(set) var contents: [ObjectID: StoredValue] = [:]

    private unowned let world: ObjectWorld
    private let bytesMax: Int
    /// Whether its store counts as one that cannot fail.
    private let isSafe: Bool
    /// Damage is permanent, so a store must give these up.
    private var damaged: Set<ObjectID> = []
    private var results: [DiskResult] = []
    private var busyUntil = Instant.origin

    init(bytesMax: Int, isSafe: Bool, world: ObjectWorld) {
        self.bytesMax = bytesMax
        self.isSafe = isSafe
        self.world = world
    }

    var descriptor: Int32? { nil }

    func submit(_ job: DiskJob) {
        busyUntil = max(busyUntil, world.now) + world.random.interval(.zero, world.setting.diskDelayMax)
        world.plan(at: busyUntil) { [self] in
            guard let result = run(job) else { return }
            results.append(result)
            onResult()
        }
    }

    func takeResults() -> [DiskResult] {
        defer { results = [] }
        return results
    }

    func heal() { (failsWrites, lacksMemory, damagesNextRead) = (false, false, false) }

    private func run(_ job: DiskJob) -> DiskResult? {
        switch job {
        case .write(let id, let value):
            world.count(failsWrites ? .writeFailed : .spilled)
            if failsWrites { return .notWritten(id, why: "no space") }
            world.expect(contents.updateValue(value, forKey: id) == nil, "\(id) is written twice", id.task)
            let bytes = contents.values.reduce(0) { $0 + $1.byteCount }
            world.expect(bytes <= bytesMax, "a disk holds \(bytes) bytes, and may hold \(bytesMax)")
            return .written(id)
        case .read(let id): return read(id)
        case .erase(let id):
            damaged.remove(id)
            world.expect(contents.removeValue(forKey: id) != nil, "\(id) is erased and not there", id.task)
            return nil
        }
    }

    private func read(_ id: ObjectID) -> DiskResult {
        guard let value = contents[id] else {
            world.expect(false, "\(id) is read and not on the disk", id.task)
            return .damaged(id, why: "it was never written")
        }
        world.expect(!damaged.contains(id), "\(id) is read again although it is damaged", id.task)
        world.count(lacksMemory ? .readPostponed : damagesNextRead ? .damaged : .readBack)
        if lacksMemory { return .noMemory(id) }
        guard damagesNextRead else { return .read(id, value) }
        damagesNextRead = false
        damaged.insert(id)
        world.note("\(id) is damaged")
        world.auditor.noteDamage(to: id, inSafeStore: isSafe)
        return .damaged(id, why: "its checksum is wrong")
    }
}
