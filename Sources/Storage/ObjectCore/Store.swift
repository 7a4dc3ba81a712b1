// The decisions of one object store: what is in memory, what goes to the disk, and who has to wait.
//
// A copy is *kept* if the directory relies on it. Any other copy is a cache. Whoever needs objects in memory
// makes a *claim*. A claim is granted as a whole when there is room for all of it, so claims never wait for
// each other in a circle. Its objects are then pinned, and are read from the disk or requested from the
// directory. Room is made as in a page cache: cached copies go first, then the least recently used ones that
// are on the disk already. Others are written first, which begins before the memory is full.
//
//     absent ──▶ requested ──▶ in memory ◀──▶ in memory and on disk ◀──▶ on disk
//
// `Claims.swift` decides who gets room, and `Eviction.swift` makes it.
//
// The bound can be exceeded by the first large results of a function, for which no room was reserved, until
// they are spilled; by objects that other stores fetch while running tasks pin all the memory; and by the
// claims that `Claims.swift` names.

package import TaskModel

package struct Store: ~Copyable {
    package let bounds: StoreBounds
    var objects = ObjectTable()
    var claims: [ClaimKey: Claim] = [:]
    /// The claims that are not granted, oldest first.
    var queue: [ClaimKey] = []
    /// The room that granted claims have for results.
    var reservedBytes = 0
    /// Objects for which the system had no memory when they were read.
    var postponedReads: [ObjectID] = []
    /// The disk is left alone until then.
    var retryAt: Instant?
    package internal(set) var trouble: SpillTrouble?
    /// When `decide` must run. It is in the past after an event.
    package internal(set) var wakeUp = Instant.distantFuture

    package init(_ bounds: StoreBounds) { self.bounds = bounds }

    package mutating func absorb(_ event: StoreEvent, now: Instant, into actions: inout [StoreAction]) {
        wakeUp = .origin
        switch event {
        case .added(let object):
            precondition(objects[object.id] == nil, "an object is made once")
            objects[object.id] = StoredObject(object, memory: .present, isKept: true)
        case .claimed(let id, let objects, let resultBytes, let mayWait):
            enqueue(.owner(id), Claim(objects, resultBytes: resultBytes, mayWait: mayWait, since: now))
        case .released(let id): release(.owner(id), into: &actions)
        case .commanded(let command): obey(command, now: now, into: &actions)
        case .received(let id):
            actions.append(.notify(.stored(id, isKept: false)))
            arrive(id, into: &actions)
        case .receiveFailed(let id):
            failWaiters(of: id, .noMemory(bytes: objects[id]?.bytes ?? 0), into: &actions)
        case .written(let id):
            trouble = nil
            objects[id]?.disk = .written
            tidy(id, into: &actions)
        case .writeFailed(let id):
            trouble = .writeFailed
            retryAt = now + Limits.storeRetryDelay
            objects[id]?.disk = .absent
            tidy(id, into: &actions)
        case .read(let id): arrive(id, into: &actions)
        case .readPostponed(let id):
            postponedReads.append(id)
            retryAt = retryAt ?? now + Limits.storeRetryDelay
        case .readFailed(let id):
            objects[id]?.memory = .absent
            free(id, into: &actions)
        case .expelled: leaveDirectory(keepsCopies: false, into: &actions)
        case .directoryReplaced: leaveDirectory(keepsCopies: true, into: &actions)
        }
    }

    /// Grants claims and makes room. Call it after all waiting events, if `wakeUp` has come.
    package mutating func decide(now: Instant, into actions: inout [StoreAction]) {
        if let due = retryAt, now >= due {
            retryAt = nil
            for id in postponedReads { actions.append(.read(id)) }
            postponedReads.removeAll()
        }
        let patienceEnd = grantClaims(now: now, into: &actions)
        makeRoom(for: 0, into: &actions)
        writeAhead(into: &actions)
        wakeUp = min(retryAt ?? .distantFuture, patienceEnd)
    }

    // MARK: Queries

    /// Includes the room for results, and for objects that are on their way.
    package var memoryBytes: Int { objects.totals.memory + reservedBytes }
    package var spilledBytes: Int { objects.totals.disk }
    package var objectCount: Int { objects.count }
    package var waitingClaims: Int { queue.count }
    /// What the disk has to write or read before claims can go on. Nobody waits for what is written ahead.
    package var awaitedDiskBytes: Int {
        (postponedReads.isEmpty ? objects.totals.reading : 0) + (queue.isEmpty ? 0 : objects.totals.writing)
    }

    package func isGranted(_ claim: ClaimID) -> Bool { claims[.owner(claim)]?.isGranted == true }
    /// Whether the directory relies on any copy here.
    package var keepsObjects: Bool { objects.totals.kept > 0 }

    /// The size of an object that was requested and has not arrived; otherwise nil.
    package func requestedBytes(of id: ObjectID) -> Int? {
        guard let object = objects[id], object.memory == .requested else { return nil }
        return object.bytes
    }

    // MARK: Commands

    private mutating func obey(_ command: StoreCommand, now: Instant, into actions: inout [StoreAction]) {
        switch command {
        case .keep(let object):
            if objects[object.id]?.isComplete == true { return keep(object.id, into: &actions) }
            guard claims[.replica(object.id)] == nil else { return }
            enqueue(.replica(object.id), Claim([object], since: now))
        case .free(let id):
            release(.replica(id), into: &actions)
            free(id, into: &actions)
        case .serve(let transfer):
            // Otherwise a `dropped` is on its way, which ends the transfer.
            guard let object = objects[transfer.object], object.isComplete else { return }
            var claim = Claim([SizedObject(object.id, bytes: object.bytes)], mayWait: true, since: now)
            claim.transfer = transfer
            enqueue(.upload(transfer.number), claim)
        case .close(let number): release(.upload(number), into: &actions)
        }
    }

    mutating func keep(_ id: ObjectID, into actions: inout [StoreAction]) {
        guard objects[id]?.isFreed == false else { return actions.append(.notify(.dropped(id))) }
        objects[id]?.isKept = true
        actions.append(.notify(.stored(id, isKept: true)))
    }

    /// Gives up a copy. Those who have it in memory can still use it.
    mutating func free(_ id: ObjectID, into actions: inout [StoreAction]) {
        guard let object = objects[id] else { return }
        // The directory may have learnt of the copy after it sent the command.
        if !object.isFreed { actions.append(.notify(.dropped(id))) }
        objects[id]?.isFreed = true
        objects[id]?.isKept = false
        failWaiters(of: id, .unavailable, into: &actions)
        tidy(id, into: &actions)
    }

    private mutating func leaveDirectory(keepsCopies: Bool, into actions: inout [StoreAction]) {
        for key in queue + objects.all.flatMap({ $0.claims }) where !key.isOfOwner {
            release(key, into: &actions)
        }
        for object in objects.all {
            if keepsCopies, object.isComplete {
                actions.append(.notify(.stored(object.id, isKept: object.isKept)))
            } else {
                free(object.id, into: &actions)
            }
        }
    }

    /// Removes an object that is of no use any more, unless a claim or the disk is busy with it.
    mutating func tidy(_ id: ObjectID, into actions: inout [StoreAction]) {
        guard let object = objects[id], object.claims.isEmpty, !object.isAtDisk else { return }
        let isCached = bounds.cachesCopies && object.isComplete
        if !object.isKept, !isCached { remove(object, into: &actions) }
    }

    mutating func remove(_ object: StoredObject, into actions: inout [StoreAction]) {
        objects[object.id] = nil
        if object.memory != .absent { actions.append(.unload(object.id)) }
        if object.disk == .written { actions.append(.erase(object.id)) }
        // If that has not helped, the next write shows it.
        if object.disk == .written || object.isFreed { trouble = nil }
        if !object.isFreed { actions.append(.notify(.dropped(object.id))) }
    }
}
