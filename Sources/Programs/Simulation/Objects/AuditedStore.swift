import ObjectStore
import SessionTransport
import TaskModel
import Wire

/// A production store with a simulated disk, and the promises that concern one store alone.
final class AuditedStore {
    let local: LocalStore
    let disk: SimulatedDisk
    /// Whether it is in the scheduler's process.
    let isSafe: Bool
    var evictions = EvictionOrder()
    /// Whether its disk has ever taken nothing.
    private(set) var wasStuck = false

    private unowned let world: ObjectWorld
    /// The objects of the transfers that it serves.
    private var uploads: [UInt64: ObjectID] = [:]
    private var present: Set<ObjectID> = []
    private var fetched: Set<ObjectID> = []

    init(_ settings: StoreSettings, isSafe: Bool, cachesCopies: Bool, world: ObjectWorld) {
        self.world = world
        self.isSafe = isSafe
        disk = SimulatedDisk(bytesMax: settings.spillMax, isSafe: isSafe, world: world)
        do {
            local = try LocalStore(settings, cachesCopies: cachesCopies, disk: disk)
        } catch {
            preconditionFailure("a simulated store cannot be made: \(error)")
        }
        // Only the scheduler's store caches nothing.
        if !cachesCopies, world.setting.hasTickets { local.chunkAddress = .tcp(host: "scheduler", port: 0) }
    }

    func noteTrouble() { wasStuck = wasStuck || local.isInTrouble }

    func has(_ id: ObjectID) -> Bool { local.isInMemory(id) || disk.contents[id] != nil }

    /// Only results may take a store beyond its bound, and they are not added in a turn. The exceptions are
    /// uploads, and one claim while the disk takes nothing.
    func turn() {
        for id in uploads.values { evictions.wanted(id) }
        evictions.beginTurn(isInMemory: local.isInMemory)
        let before = local.freeBytes
        local.turn(now: world.now)
        noteTrouble()
        let excess = min(before, 0) - local.freeBytes
        guard excess > 0 else { return }
        world.count(.boundExceeded)
        let uploaded = uploads.values.reduce(0) { $0 + (world.auditor.sizes[$1] ?? 0) }
        let isStuck = !local.report.trouble.isEmpty || world.hasDiskFailed
        world.expect(
            excess <= uploaded + (isStuck ? local.settings.memoryMax : 0),
            "a store grants \(excess) bytes beyond its bound: \(local.report)")
    }

    /// Call it when the outputs of the turn have been taken.
    func checkEvictions() {
        let broken = evictions.endTurn(isInMemory: local.isInMemory, isFreed: world.auditor.isFreed)
        if let broken { world.expect(false, broken) }
    }

    func willTake(_ message: StoreMessage) {
        if case .command(.close(let number)) = message, let id = uploads.removeValue(forKey: number) {
            evictions.wanted(id)
        }
        guard case .command(.serve(let transfer)) = message else { return }
        uploads[transfer.number] = transfer.object
        let count = uploads.keys.count { !Transfer.isOfClient($0) }
        world.expect(count <= Limits.uploadsPerStoreMax, "a store serves \(count) other stores")
    }

    func sends(_ message: StoreMessage) {
        guard case .notice(let notice) = message else { return }
        switch notice {
        case .requested(let id):
            world.expect(!present.contains(id), "a store fetches \(id), which it has", id.task)
        case .dropped(let id):
            present.remove(id)
            evictions.dropped(id)
        case .stored(let id, let isKept):
            present.insert(id)
            evictions.stored(id, isKept: isKept)
            world.expect(has(id) || !isKept || world.auditor.isFreed(id), "\(id) is not stored", id.task)
            guard !isKept, !fetched.insert(id).inserted else { return }
            world.count(.fetchedAgain)
            world.expect(
                local.settings.memoryMax < ObjectSetting.ampleBytes || world.auditor.isFreed(id),
                "a store with ample room fetches \(id) twice", id.task)
        }
    }

    func expel() {
        local.expel(now: world.now)
        forgetSession()
    }

    func announceCopies() {
        local.announceCopies(now: world.now)
        forgetSession()
    }

    private func forgetSession() {
        (uploads, present, fetched, evictions) = ([:], [], [], EvictionOrder())
    }

    func checkAtRest() {
        let bytes = world.auditor.sizes.reduce(0) { $0 + (local.isInMemory($1.key) ? $1.value : 0) }
        let report = local.report
        world.expect(bytes == report.memoryBytes, "a store at rest holds \(bytes) bytes, and says \(report)")
        world.expect(
            bytes <= report.memoryMax || !report.trouble.isEmpty, "a store rests beyond its bound: \(report)")
    }

    func checkEmpty() {
        let report = local.report
        world.expect(
            report.objects + report.memoryBytes + report.spilledBytes + report.waiting + report.transfers == 0
                && disk.contents.isEmpty, "a store is not empty in the end: \(report)")
    }
}
