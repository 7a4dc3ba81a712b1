import ObjectStore
import TaskModel

/// A disk that is slow, fails, and damages what it holds.
final class SimulatedDisk: Disk {
    /// Whether writes have failed since the world was last at rest.
    var hasFailed = false
    /// Called when there is a result, and when an object turns out to be damaged.
    var onResult: () -> Void = {}
    var onDamage: (ObjectID) -> Void = { _ in }
    private(set) var contents: [ObjectID: StoredValue] = [:]

    private unowned let world: World
    private let bytesMax: Int
    private let delayMax: Interval
    private var (failsWrites, lacksMemory) = (false, false)
    var damagesNextRead = false
    /// Damage is permanent, so a store must give these up.
    private var damaged: Set<ObjectID> = []
    private var results: [DiskResult] = []
    private var busyUntil = Instant.origin

    init(bytesMax: Int, delayMax: Interval = .zero, world: World) {
        self.bytesMax = bytesMax
        self.delayMax = delayMax
        self.world = world
    }

    var descriptor: Int32? { nil }

    func submit(_ job: DiskJob) {
        busyUntil = max(busyUntil, world.now) + world.upTo(delayMax)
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

    func fail() {
        switch world.random.below(4) {
        case 0: (failsWrites, hasFailed) = (true, true)
        case 1: lacksMemory = true
        case _: damagesNextRead = true
        }
    }

    func heal() { (failsWrites, lacksMemory, damagesNextRead) = (false, false, false) }

    private func run(_ job: DiskJob) -> DiskResult? {
        switch job {
        case .write(let id, let value):
            world.count(object: failsWrites ? .writeFailed : .spilled)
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
        world.count(object: lacksMemory ? .readPostponed : damagesNextRead ? .damaged : .readBack)
        if lacksMemory { return .noMemory(id) }
        guard damagesNextRead else { return .read(id, value) }
        damagesNextRead = false
        damaged.insert(id)
        world.note("\(id) is damaged")
        onDamage(id)
        return .damaged(id, why: "its checksum is wrong")
    }
}

extension World {
    /// A store for a node that never spills.
    func plainStore(_ settings: StoreSettings) -> LocalStore {
        made {
            try LocalStore(
                settings, cachesCopies: true, disk: SimulatedDisk(bytesMax: 0, world: self), isSimulated: true
            )
        }
    }
}
