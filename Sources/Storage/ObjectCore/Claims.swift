// Decides which claims get room in a store.
//
// Claims are granted in their order, except for those that need no more room. Together they pin at most three
// quarters of the memory, unless one alone needs more; the rest is for uploads and unexpected results.
//
// Two kinds of claims may exceed the bound, because otherwise nothing could ever free memory. An upload does
// not wait for other claims, which may be waiting for an upload of the other store. And if the disk takes
// nothing more, a single claim that only reads is granted, so that values can still be fetched or consumed.
// It may also have a result if the store is still within its bound, since the store may be full of arguments.

import TaskModel

enum ClaimKey: Hashable, BitwiseCopyable {
    case owner(ClaimID)
    /// For the command `keep`.
    case replica(ObjectID)
    /// For the command `serve`.
    case upload(UInt64)

    var isOfOwner: Bool { if case .owner = self { true } else { false } }
}

struct Claim {
    /// Each object once.
    let objects: [SizedObject]
    let bytes: Int
    var resultBytes: Int
    let mayWait: Bool
    let since: Instant
    var transfer: Transfer?
    var isGranted = false
    /// How many objects are not in memory yet, once it is granted.
    var missing = 0

    init(_ objects: [SizedObject], resultBytes: Int = 0, mayWait: Bool = false, since: Instant) {
        var seen: Set<ObjectID> = []
        self.objects = objects.count > 1 ? objects.filter { seen.insert($0.id).inserted } : objects
        bytes = self.objects.reduce(0) { $0 + $1.bytes }
        self.resultBytes = resultBytes
        self.mayWait = mayWait
        self.since = since
    }
}

extension Store {
    private enum Ruling {
        case grant
        case wait
        case refuse(ClaimFailure)
    }

    mutating func enqueue(_ key: ClaimKey, _ claim: Claim) {
        guard claims[key] == nil else { return }
        claims[key] = claim
        claims[key]?.resultBytes = min(claim.resultBytes, max(0, bounds.memoryMax - claim.bytes))
        if claim.transfer == nil { return queue.append(key) }
        queue.insert(key, at: queue.firstIndex { claims[$0]?.transfer == nil } ?? queue.count)
    }

    /// - Returns: when the first waiting claim times out.
    mutating func grantClaims(now: Instant, into actions: inout [StoreAction]) -> Instant {
        var (position, patienceEnd) = (0, Instant.distantFuture)
        while position < queue.count, let claim = claims[queue[position]] {
            let key = queue[position]
            switch ruling(key, claim, isFirst: position == 0, now: now, into: &actions) {
            case .grant:
                queue.remove(at: position)
                grant(key, claim, into: &actions)
            case .refuse(let failure): fail(key, failure, into: &actions)
            case .wait:
                let end = claim.since + Limits.roomPatience
                if !claim.mayWait, end > now { patienceEnd = min(patienceEnd, end) }
                position += 1
            }
        }
        return patienceEnd
    }

    private mutating func ruling(
        _ key: ClaimKey, _ claim: Claim, isFirst: Bool, now: Instant, into actions: inout [StoreAction]
    ) -> Ruling {
        let isUpload = claim.transfer != nil
        var (needed, newlyPinned) = (claim.resultBytes, claim.resultBytes)
        for wanted in claim.objects {
            let object = objects[wanted.id]
            if isUpload, object?.isComplete != true { return .refuse(.unavailable) }
            // It is removed when the disk is done with it, and can then be requested again.
            if let object, object.isFreed, object.memory != .present { return .wait }
            if object?.memory ?? .absent == .absent { needed += wanted.bytes }
            if object?.claims.isEmpty ?? true { newlyPinned += wanted.bytes }
        }
        if needed == 0 { return .grant }
        if claim.bytes > bounds.memoryMax, !isUpload { return .refuse(.tooLarge(bytes: claim.bytes)) }
        guard isFirst else { return .wait }

        let pinned = objects.totals.pinned + reservedBytes
        if pinned == 0 || isUpload || pinned + newlyPinned <= bounds.memoryMax / 4 * 3 {
            makeRoom(for: needed, sparing: claim.objects, into: &actions)
            if memoryBytes + needed <= bounds.memoryMax { return .grant }
        }
        if objects.totals.atDisk > 0 { return .wait }
        if isUpload { return .grant }
        if pinned > 0 {
            return claim.mayWait || now < claim.since + Limits.roomPatience ? .wait : .refuse(.noRoom)
        }
        let mayConsume = !claim.objects.isEmpty && memoryBytes <= bounds.memoryMax
        return key.isOfOwner && (claim.resultBytes == 0 || mayConsume) ? .grant : .refuse(.noRoom)
    }

    private mutating func grant(_ key: ClaimKey, _ claim: Claim, into actions: inout [StoreAction]) {
        var missing = 0
        for wanted in claim.objects {
            if objects[wanted.id] == nil {
                objects[wanted.id] = StoredObject(wanted, memory: .requested, isKept: false)
                actions.append(.notify(.requested(wanted.id)))
            } else if objects[wanted.id]?.memory == .absent {
                objects[wanted.id]?.memory = .reading
                actions.append(.read(wanted.id))
            }
            objects[wanted.id]?.claims.append(key)
            if objects[wanted.id]?.memory != .present { missing += 1 }
        }
        reservedBytes += claim.resultBytes
        claims[key]?.isGranted = true
        claims[key]?.missing = missing
        if missing == 0 { complete(key, into: &actions) }
    }

    /// The object has come into memory.
    mutating func arrive(_ id: ObjectID, into actions: inout [StoreAction]) {
        objects[id]?.memory = .present
        for key in objects[id]?.claims ?? [] {
            claims[key]?.missing -= 1
            if claims[key]?.missing == 0 { complete(key, into: &actions) }
        }
        tidy(id, into: &actions)
    }

    private mutating func complete(_ key: ClaimKey, into actions: inout [StoreAction]) {
        switch key {
        case .owner(let id): actions.append(.ready(id))
        case .upload: if let transfer = claims[key]?.transfer { actions.append(.offer(transfer)) }
        case .replica(let id):
            keep(id, into: &actions)
            release(key, into: &actions)
        }
    }

    /// Fails the claims that wait for this object to come into memory.
    mutating func failWaiters(of id: ObjectID, _ failure: ClaimFailure, into actions: inout [StoreAction]) {
        guard let object = objects[id], object.memory != .present else { return }
        for key in object.claims { fail(key, failure, into: &actions) }
    }

    private mutating func fail(_ key: ClaimKey, _ failure: ClaimFailure, into actions: inout [StoreAction]) {
        switch key {
        case .owner(let id): actions.append(.fail(id, failure))
        case .replica(let id): actions.append(.notify(.dropped(id)))
        // The directory has been told that the copy is gone.
        case .upload: break
        }
        release(key, into: &actions)
    }

    mutating func release(_ key: ClaimKey, into actions: inout [StoreAction]) {
        guard let claim = claims.removeValue(forKey: key) else { return }
        guard claim.isGranted else { return queue.removeAll { $0 == key } }
        if let transfer = claim.transfer { actions.append(.withdraw(transfer: transfer.number)) }
        reservedBytes -= claim.resultBytes
        for object in claim.objects {
            if let position = objects[object.id]?.claims.firstIndex(of: key) {
                objects[object.id]?.claims.remove(at: position)
            }
            tidy(object.id, into: &actions)
        }
    }
}
