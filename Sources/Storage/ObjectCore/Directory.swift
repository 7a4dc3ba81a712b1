// The scheduler's view of all objects: which stores have a copy, which of them keep it, and who fetches it
// from whom.
//
// Stores evict cached copies without asking, so the view can be out of date by the messages that are on their
// way. Both sides therefore answer whatever they cannot do with `dropped` or `free`, and a copy only counts
// as kept once its store has said so.
//
// `Replication.swift` decides who keeps an object, and `Transfers.swift` pairs receivers with holders.

package import TaskModel

struct StoreRecord: BitwiseCopyable {
    let id: SessionID
    let site: StoreSite
    let memoryMax: Int
    var isDraining = false
    /// It drains, and no other store would take one of its objects.
    var isStranded = false
    /// The size of the objects that it keeps, or was asked to keep.
    var keptBytes = 0
    var uploads = 0
    var downloads = 0
    /// It has declined to keep an object, and is not asked again until then.
    var restsUntil = Instant.origin
}

/// What one store has of an object.
struct Copy: BitwiseCopyable {
    enum Duty: BitwiseCopyable {
        case none, asked, kept
    }

    let store: SessionID
    var isComplete = false
    var duty = Duty.none
}

struct ObjectRecord {
    let object: SizedObject
    var protection: Protection
    var copies: [Copy] = []
    /// Whether it is in `Directory.unprotected`.
    var isListed = false
}

package struct Directory: ~Copyable {
    var stores = DenseTable<SessionID, StoreRecord>()
    var objects = DenseTable<ObjectID, ObjectRecord>()
    /// Objects whose copies have changed, or that have too few.
    var unprotected: [ObjectID] = []
    /// Stores that wait for a holder, oldest first.
    var requests: [(object: ObjectID, receiver: SessionID)] = []
    var transfers: [(transfer: Transfer, source: SessionID)] = []
    var lastTransfer: UInt64 = 0
    /// When `decide` must run. It is in the past after an event.
    package private(set) var wakeUp = Instant.distantFuture

    package init() {}

    package mutating func absorb(_ event: DirectoryEvent, now: Instant, into actions: inout [DirectoryAction])
    {
        wakeUp = .origin
        switch event {
        case .joined(let id, let site, let memoryMax):
            stores[id] = StoreRecord(id: id, site: site, memoryMax: memoryMax)
            for store in stores.rows { stores[store.id]?.isStranded = false }
            reviewAll()
        case .draining(let id):
            stores[id]?.isDraining = true
            reviewAll()
        case .left(let id):
            stores[id] = nil
            for record in objects.rows where record.copies.contains(where: { $0.store == id }) {
                dropCopy(of: record.object.id, at: id, into: &actions)
            }
            reviewAll()
        case .added(let object, let store, let protection):
            precondition(objects[object.id] == nil, "an object is added once")
            objects[object.id] = ObjectRecord(object: object, protection: protection)
            setCopy(of: object.id, Copy(store: store, isComplete: true, duty: .kept))
        case .lineageDenied(let id):
            objects[id]?.protection.isRecomputable = false
            review(id)
        case .removed(let id): remove(id, into: &actions)
        case .noticed(let notice, let store):
            if stores[store] != nil { take(notice, from: store, now: now, into: &actions) }
        }
    }

    /// Asks for missing copies and starts transfers. Call it after all waiting events, if `wakeUp` has come.
    package mutating func decide(now: Instant, into actions: inout [DirectoryAction]) {
        wakeUp = protect(now: now, into: &actions)
        startTransfers(into: &actions)
    }

    // MARK: Queries

    package var objectCount: Int { objects.rows.count }

    package func contains(_ id: ObjectID) -> Bool { objects[id] != nil }

    /// The draining stores with objects for which no other store had room, and how much each still keeps.
    package var stranded: [(store: SessionID, bytes: Int)] {
        stores.rows.filter { $0.isStranded && $0.keptBytes > 0 }.map { ($0.id, $0.keptBytes) }
    }

    /// The stores that have a complete copy.
    package func holders(of id: ObjectID) -> [SessionID] {
        objects[id]?.copies.filter(\.isComplete).map(\.store) ?? []
    }

    // MARK: Copies

    private mutating func take(
        _ notice: StoreNotice, from store: SessionID, now: Instant, into actions: inout [DirectoryAction]
    ) {
        switch notice {
        case .requested(let id):
            guard objects[id] != nil else { return actions.append(.command(.free(id), to: store)) }
            setCopy(of: id, copy(of: id, at: store) ?? Copy(store: store))
            requests.append((id, store))
        case .stored(let id, let isKept):
            guard objects[id] != nil else { return actions.append(.command(.free(id), to: store)) }
            var copy = copy(of: id, at: store) ?? Copy(store: store)
            if !copy.isComplete { actions.append(.addHolder(id, store)) }
            copy.isComplete = true
            if isKept { copy.duty = .kept }
            setCopy(of: id, copy)
            endTransfers(of: id, to: store, into: &actions)
        case .dropped(let id):
            if copy(of: id, at: store)?.duty == .asked {
                stores[store]?.restsUntil = now + Limits.storeRetryDelay
            }
            dropCopy(of: id, at: store, into: &actions)
        }
    }

    func copy(of id: ObjectID, at store: SessionID) -> Copy? {
        objects[id]?.copies.first { $0.store == store }
    }

    mutating func setCopy(of id: ObjectID, _ copy: Copy) {
        _ = takeCopy(of: id, at: copy.store)
        objects[id]?.copies.append(copy)
        if copy.duty != .none, let bytes = objects[id]?.object.bytes {
            stores[copy.store]?.keptBytes += bytes
        }
        review(id)
    }

    private mutating func takeCopy(of id: ObjectID, at store: SessionID) -> Copy? {
        guard let position = objects[id]?.copies.firstIndex(where: { $0.store == store }),
            let copy = objects[id]?.copies.remove(at: position), let bytes = objects[id]?.object.bytes
        else { return nil }
        if copy.duty != .none { stores[store]?.keptBytes -= bytes }
        return copy
    }

    /// The store has no copy any more, and expects none.
    mutating func dropCopy(of id: ObjectID, at store: SessionID, into actions: inout [DirectoryAction]) {
        guard let copy = takeCopy(of: id, at: store) else { return }
        if copy.isComplete { actions.append(.removeHolder(id, store)) }
        endTransfers(of: id, to: store, into: &actions)
        restartTransfers(of: id, from: store, into: &actions)
        if objects[id]?.copies.contains(where: \.isComplete) == true { return review(id) }
        remove(id, into: &actions)
        actions.append(.reportLoss(id))
    }

    private mutating func remove(_ id: ObjectID, into actions: inout [DirectoryAction]) {
        for copy in objects[id]?.copies ?? [] {
            _ = takeCopy(of: id, at: copy.store)
            if !copy.isComplete { endTransfers(of: id, to: copy.store, into: &actions) }
            actions.append(.command(.free(id), to: copy.store))
        }
        objects[id] = nil
    }
}
