// The object store of one worker, or of the scheduler. `Store` in ObjectCore decides; this type holds the
// bytes and moves them: to the disk and back (`Disk`), to other stores (`Uploads.swift`), and from them
// (`Downloads.swift`).

package import ChunkTransport
package import ObjectCore
import Posix
package import SessionTransport
package import TaskModel
package import Wire
package import ZeroMQ

/// What a store has for its owner.
package enum StoreOutput {
    /// For the scheduler.
    case message(StoreMessage, [MessagePart])
    /// `value` returns the objects of the claim until it is released.
    case ready(ClaimID)
    case failed(ClaimID, ClaimFailure)
    /// For the operator's log.
    case warning(String)
    case information(String)
}

/// Use it from one thread. In each turn of the loop, pass on what has arrived, call `turn` if `wakeUp` has
/// come, and then `nextOutput` until it returns nil. Call `noteInput` when `pollDescriptor` is readable.
package final class LocalStore {
    package let settings: StoreSettings
    /// Whether this is the scheduler's own store, and not a worker's.
    package var isOfScheduler = false
    /// Where this worker has reached the scheduler, which does not know its own name beyond a router.
    package var schedulerAddress: Address?
    /// The same host as a numeric address.
    package var schedulerHost: String?
    /// The chunk port that offers name; nil if there is none.
    package var chunkAddress: Address?
    private var core: Store
    private var actions: [StoreAction] = []
    private var outputs: ArraySlice<StoreOutput> = []
    var values: [ObjectID: StoredValue] = [:]
    var uploads: [Upload] = []
    var downloads: [Download] = []
    /// Stores that did not answer directly, and when to try again.
    var unreachable: [SessionID: Instant] = [:]
    /// Made when it is first needed.
    package private(set) var port: ChunkPort?
    /// Nil if objects are always copied.
    let neighbours: Neighbours?
    private let disk: any Disk
    private let poller: Poller
    private var hasInput = false
    private var lastClaim: UInt64 = 0
    private var shared = SharedClaims()
    /// What objects have given back to `malloc`, which keeps it from the system until the heap is trimmed.
    private var untrimmedBytes = 0
    /// The bytes of spare segments that this process was last allowed to keep; nil if it is simulated.
    private var spareLimit: Int?
    /// Why the last write failed.
    private var diskError = ""
    /// When the disk counts as slow, if claims go on waiting for it.
    private var diskIsSlowAt = Instant.distantFuture
    /// Only the totals of transfers are kept here.
    var totals = StoreReport()
    private var reported = StoreReport()
    private var reportAt = Instant.origin
    private var nextReport = Instant.origin
    private(set) var now = Instant.origin

    /// - Parameters:
    ///   - cachesCopies: whether copies that other stores keep stay after their use.
    ///   - disk: nil for a file in the folder of the settings.
    package init(
        _ settings: StoreSettings, cachesCopies: Bool, disk: (any Disk)? = nil, isSimulated: Bool = false
    ) throws(TransportError) {
        self.settings = settings
        core = Store(
            StoreBounds(
                memoryMax: settings.memoryMax, spillMax: settings.spillMax, cachesCopies: cachesCopies))
        let disk = if let disk { disk } else { try DiskThread(folder: settings.spillFolder) }
        self.disk = disk
        do throws(PosixError) {
            let poller = try Poller(isSimulated: isSimulated)
            if let descriptor = disk.descriptor { try poller.watch(descriptor, token: 0) }
            let neighbours = settings.sharesWithNeighbours ? try Neighbours() : nil
            if let neighbours { try poller.watch(neighbours.descriptor, token: 0) }
            self.neighbours = neighbours
            self.poller = poller
        } catch {
            throw TransportError("the object store cannot wait for its disk: \(error)")
        }
        spareLimit = isSimulated ? nil : .max
        limitSpareSegments()
    }

    deinit { SpareSegments.shared.limit(to: nil, by: ObjectIdentifier(self)) }

    /// Opens a chunk port. Offers name the first one.
    package func listen(host: String, port number: UInt16) throws(TransportError) {
        let address = try openPort().listen(host: host, port: number)
        chunkAddress = chunkAddress ?? address
    }

    /// Opens the port of `--chunk-port`.
    package func listenAtChunkPort(host: String) throws(TransportError) {
        guard let number = settings.chunkPort else { return }
        do {
            try listen(host: host, port: number)
        } catch {
            throw TransportError("cannot serve chunks on port \(number) (--chunk-port): \(error)")
        }
    }

    package var hasNamedChunkPort: Bool { settings.chunkPort ?? 0 != 0 }

    func openPort() throws(TransportError) -> ChunkPort {
        if let port { return port }
        let made = try ChunkPort()
        do { try poller.watch(made.descriptor, token: 0) } catch { throw TransportError("\(error)") }
        port = made
        return made
    }

    // MARK: For the owner

    /// Keeps an object that was made here.
    package func add(_ value: StoredValue, as id: ObjectID, now: Instant) -> StoredReference {
        values[id] = value
        absorb(.added(SizedObject(id, bytes: value.byteCount)), now)
        return value.reference(as: id)
    }

    /// Asks for objects to be in memory, and for room for a result. See `StoreEvent.claimed`.
    package func claim(
        _ objects: [SizedObject], resultBytes: Int = 0, mayWait: Bool = false, now: Instant
    ) -> ClaimID {
        lastClaim += 1
        if resultBytes == 0 { shared.requested(ClaimID(lastClaim), for: objects) }
        absorb(.claimed(ClaimID(lastClaim), objects, resultBytes: resultBytes, mayWait: mayWait), now)
        return ClaimID(lastClaim)
    }

    /// A claim for exactly these objects that is ready; nil if there is none. Release it like a new one.
    package func joinClaim(for objects: [SizedObject]) -> ClaimID? { shared.join(objects) }

    package func release(_ claim: ClaimID, now: Instant) {
        if shared.leave(claim) { absorb(.released(claim), now) }
    }

    /// An object of a claim that is ready.
    package func value(_ id: ObjectID) -> StoredValue {
        guard let value = values[id]?.use() else { preconditionFailure("a claimed object is in memory") }
        return value
    }

    package func isGranted(_ claim: ClaimID) -> Bool { core.isGranted(claim) }

    package func isInMemory(_ id: ObjectID) -> Bool { values[id] != nil }

    /// Handles a message from the scheduler.
    package func take(_ message: StoreMessage, _ attachments: [MessagePart], now: Instant) {
        self.now = now
        switch message {
        case .command(let command): absorb(.commanded(command), now)
        case .relayed(let peer, .offer(let offer)): accept(offer, attachments, from: peer)
        case .relayed(_, .chunk(let address)): receive(attachments, at: address)
        case .relayed(let peer, .read(let address)):
            if let chunk = chunk(at: address) { send(.relayed(peer, .chunk(address)), [chunk]) }
        case .notice, .report: break
        }
        noteChange()
    }

    /// The scheduler has forgotten this store. The owner has to release its claims.
    package func expel(now: Instant) {
        shared.stopJoining()
        absorb(.expelled, now)
        outputs.removeAll()
    }

    /// Announces all copies to a new scheduler. The owner has released the claims that were not ready.
    package func announceCopies(now: Instant) {
        outputs.removeAll()
        absorb(.directoryReplaced, now)
    }

    /// Reports the figures to a scheduler that may not have them.
    package func reportAgain() {
        (reported, unreachable[.scheduler]) = (StoreReport(), nil)
        noteChange()
    }

    /// Whether the cluster relies on any object here.
    package var keepsObjects: Bool { core.keepsObjects }
    /// Whether the disk takes no more.
    package var isInTrouble: Bool { core.trouble != nil }
    /// Negative while the store is over its bound.
    package var freeBytes: Int { settings.memoryMax - core.memoryBytes }
    /// Whether claims wait for room, or the store is over its bound. It is up to date after `turn`.
    package var lacksRoom: Bool { core.waitingClaims > 0 || freeBytes < 0 }

    /// Spare segments may take the room that objects leave: this much in all executors together, and the rest
    /// in this process.
    package var spareBytesOfExecutors: Int { max(0, freeBytes) / 4 * 3 }

    private func limitSpareSegments() {
        let limit = SpareSegments.rounded(max(0, freeBytes) - spareBytesOfExecutors)
        guard spareLimit != nil, limit != spareLimit else { return }
        spareLimit = limit
        SpareSegments.shared.limit(to: limit, by: ObjectIdentifier(self))
    }

    // MARK: Turns

    package var pollDescriptor: Int32 { poller.rawValue }

    package func noteInput() { hasInput = true }

    package var wakeUp: Instant {
        if hasInput || !outputs.isEmpty { return .origin }
        return downloads.reduce(min(core.wakeUp, reportAt, port?.wakeUp ?? .distantFuture)) {
            min($0, $1.silenceEnd)
        }
    }

    package func turn(now: Instant) {
        self.now = now
        if hasInput { for result in disk.takeResults() { take(result) } }
        if let port, hasInput || now >= port.wakeUp {
            port.turn(now: now)
            for download in downloads where download.direct != nil { proceed(download) }
            if !uploads.isEmpty || !downloads.isEmpty { noteChange() }
        }
        if hasInput {
            for upload in uploads { serveNeighbour(upload) }
            for download in downloads { hearNeighbour(download) }
        }
        hasInput = false
        for download in downloads where now >= download.silenceEnd { requestChunks(download) }
        if now >= core.wakeUp {
            core.decide(now: now, into: &actions)
            runActions()
        }
        diskIsSlowAt =
            core.awaitedDiskBytes == 0 ? .distantFuture : min(diskIsSlowAt, now + Limits.slowDiskDelay)
        if now >= reportAt { sendReport() }
        limitSpareSegments()
        if untrimmedBytes > max(settings.memoryMax / Limits.untrimmedShare, Limits.objectBytesMin) {
            untrimmedBytes = 0
            Heap.trim()
        }
    }

    package func nextOutput() -> StoreOutput? {
        // A slice would keep what was taken from it.
        defer { if outputs.isEmpty, outputs.startIndex > 0 { outputs = [] } }
        return outputs.popFirst()
    }

    private func take(_ result: DiskResult) {
        switch result {
        case .written(let id): absorb(.written(id), now)
        case .notWritten(let id, let why):
            diskError = why
            absorb(.writeFailed(id), now)
        case .read(let id, let value):
            values[id] = value
            absorb(.read(id), now)
        case .noMemory(let id): absorb(.readPostponed(id), now)
        case .damaged(let id, let why):
            warn("object \(id) cannot be read from \(settings.spillFolder), and is dropped: \(why)")
            absorb(.readFailed(id), now)
        }
    }

    // MARK: The core

    func requestedBytes(of id: ObjectID) -> Int? { core.requestedBytes(of: id) }

    func absorb(_ event: StoreEvent, _ now: Instant) {
        self.now = now
        core.absorb(event, now: now, into: &actions)
        runActions()
    }

    private func runActions() {
        for action in actions {
            switch action {
            case .notify(let notice): send(.notice(notice))
            case .ready(let claim):
                shared.becameReady(claim)
                outputs.append(.ready(claim))
            case .fail(let claim, let failure): outputs.append(.failed(claim, failure))
            case .offer(let transfer): offer(transfer)
            case .withdraw(let number): withdraw(number)
            case .write(let id): if let value = values[id] { disk.submit(.write(id, value)) }
            case .read(let id): disk.submit(.read(id))
            case .erase(let id): disk.submit(.erase(id))
            case .unload(let id):
                untrimmedBytes += values.removeValue(forKey: id)?.heapBytes ?? 0
                downloads.removeAll { $0.offer.object == id }
            }
        }
        actions.removeAll(keepingCapacity: true)
        noteChange()
    }

    func send(_ message: StoreMessage, _ attachments: [MessagePart] = []) {
        outputs.append(.message(message, attachments))
    }

    func warn(_ text: String) { outputs.append(.warning(text)) }

    func inform(_ text: String) { outputs.append(.information(text)) }

    // MARK: Reports

    package var report: StoreReport {
        var report = totals
        for upload in uploads { report.sentBytes += upload.direct?.sentBytes ?? 0 }
        (report.memoryBytes, report.memoryMax) = (core.memoryBytes, settings.memoryMax)
        (report.spilledBytes, report.spillMax) = (core.spilledBytes, settings.spillMax)
        (report.objects, report.waiting) = (core.objectCount, core.waitingClaims)
        report.transfers = uploads.count + downloads.count
        if now >= diskIsSlowAt { report.awaitedDiskBytes = core.awaitedDiskBytes }
        switch core.trouble {
        case .limitReached:
            report.trouble =
                "it may spill at most \(sizeText(settings.spillMax)); release values, or raise "
                + "--spill-max or --object-memory"
        case .writeFailed:
            report.trouble =
                "it cannot spill to \(settings.spillFolder) (\(diskError)); make room there, release values, "
                + "or choose another folder with --spill"
        case nil: break
        }
        return report
    }

    func noteChange() { reportAt = nextReport }

    private func sendReport() {
        reportAt = now < diskIsSlowAt ? diskIsSlowAt : .distantFuture
        let report = report
        guard report != reported else { return }
        if !report.trouble.isEmpty, report.trouble != reported.trouble {
            warn("the object store cannot make room: \(report.trouble)")
        }
        reported = report
        nextReport = now + Limits.storeReportInterval
        send(.report(report))
    }
}
