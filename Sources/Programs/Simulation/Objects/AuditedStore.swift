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

    weak var owner: Node?
    private unowned let auditor: ObjectAuditor
    private var world: World { auditor.world }
    private var freeBytesBeforeTurn = 0
    /// The objects of the transfers that it serves.
    private var uploads: [UInt64: ObjectID] = [:]
    private var present: Set<ObjectID> = []
    private var fetched: Set<ObjectID> = []
    /// The objects that it has made or stored, and has not dropped or been told to free, in any session.
    var copies: Set<ObjectID> = []
    private var givenUp: Set<ObjectID> = []

    init(_ settings: StoreSettings, isSafe: Bool, cachesCopies: Bool, auditor: ObjectAuditor) {
        self.auditor = auditor
        self.isSafe = isSafe
        let disk = SimulatedDisk(
            bytesMax: settings.spillMax, delayMax: auditor.setting.diskDelayMax, world: auditor.world)
        self.disk = disk
        local = made { try LocalStore(settings, cachesCopies: cachesCopies, disk: disk, isSimulated: true) }
        disk.onDamage = { [unowned auditor] in auditor.noteDamage(to: $0, inSafeStore: isSafe) }
        disk.onResult = { [unowned self] in
            local.noteInput()
            owner?.wake()
        }
    }

    /// Its process has ended.
    func end() {
        disk.heal()
        disk.onResult = {}
    }

    func noteTrouble() { wasStuck = wasStuck || local.isInTrouble }

    func has(_ id: ObjectID) -> Bool { local.isInMemory(id) || disk.contents[id] != nil }

    /// Only results may take a store beyond its bound, and they are not added in a turn. The exceptions are
    /// uploads, and one claim while the disk takes nothing.
    func beginTurn() {
        for id in uploads.values { evictions.wanted(id) }
        evictions.beginTurn(isInMemory: local.isInMemory)
        freeBytesBeforeTurn = local.freeBytes
    }

    func endTurn() {
        noteTrouble()
        let excess = min(freeBytesBeforeTurn, 0) - local.freeBytes
        guard excess > 0 else { return }
        world.count(object: .boundExceeded)
        let uploaded = uploads.values.reduce(0) { $0 + (auditor.sizes[$1] ?? 0) }
        let isStuck = !local.report.trouble.isEmpty || disk.hasFailed
        auditor.expect(
            excess <= uploaded + (isStuck ? local.settings.memoryMax : 0),
            "a store grants \(excess) bytes beyond its bound: \(local.report)")
    }

    /// Call it when the outputs of the turn have been taken.
    func checkEvictions() {
        let broken = evictions.endTurn(isInMemory: local.isInMemory, isFreed: auditor.isFreed)
        if let broken { auditor.expect(false, broken) }
    }

    func willTake(_ message: StoreMessage) {
        if case .command(.free(let id)) = message, copies.remove(id) != nil { givenUp.insert(id) }
        if case .command(.close(let number)) = message, let id = uploads.removeValue(forKey: number) {
            evictions.wanted(id)
        }
        guard case .command(.serve(let transfer)) = message else { return }
        uploads[transfer.number] = transfer.object
        let count = uploads.keys.count { !Transfer.isOfClient($0) }
        auditor.expect(count <= Limits.uploadsPerStoreMax, "a store serves \(count) other stores")
    }

    func sends(_ message: StoreMessage) {
        guard case .notice(let notice) = message else { return }
        switch notice {
        case .requested(let id):
            givenUp.remove(id)
            auditor.expect(!present.contains(id), "a store fetches \(id), which it has", id.task)
        case .dropped(let id):
            present.remove(id)
            copies.remove(id)
            evictions.dropped(id)
        case .stored(let id, let isKept):
            present.insert(id)
            copies.insert(id)
            evictions.stored(id, isKept: isKept)
            auditor.expect(has(id) || !isKept || auditor.isFreed(id), "\(id) is not stored", id.task)
            guard !isKept, !fetched.insert(id).inserted else { return }
            world.count(object: .fetchedAgain)
            auditor.expect(
                local.settings.memoryMax < ObjectSetting.ampleBytes || auditor.isFreed(id),
                "a store with ample room fetches \(id) twice", id.task)
        }
    }

    /// Call it when the worker has announced its copies to a new scheduler.
    func checkAnnouncement() {
        auditor.expect(
            !copies.subtracting(present).contains(where: has), "a store does not announce a copy that it has")
        auditor.expect(present.isDisjoint(with: givenUp), "a store announces a copy that it was told to free")
    }

    func forgetSession() {
        (uploads, present, fetched, evictions) = ([:], [], [], EvictionOrder())
    }

    func checkAtRest() {
        let bytes = auditor.sizes.reduce(0) { $0 + (local.isInMemory($1.key) ? $1.value : 0) }
        let report = local.report
        auditor.expect(
            bytes == report.memoryBytes, "a store at rest holds \(bytes) bytes, and says \(report)")
        auditor.expect(
            bytes <= report.memoryMax || !report.trouble.isEmpty, "a store rests beyond its bound: \(report)")
    }

    var leftovers: String? {
        let report = local.report
        let count =
            report.objects + report.memoryBytes + report.spilledBytes + report.waiting + report.transfers
        return count == 0 && disk.contents.isEmpty ? nil : "a store is not empty: \(report)"
    }
}
