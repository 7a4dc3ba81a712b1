// Decides which stores keep an object.
//
// An object needs one keeper, or as many as its task asked for. What cannot be computed again needs two,
// unless one is in the scheduler's process. Stores that are leaving do not count: they are relieved of an
// object once enough others keep it. That includes the scheduler's own store while a worker runs in the same
// process, so that the process has one bound and not two.

package import TaskModel

extension Directory {
    /// Whether enough stores keep the object, or all that ever could. True for an unknown object.
    package func isProtected(_ id: ObjectID) -> Bool {
        guard let record = objects[id] else { return true }
        let staying = staying
        if isEnough(record.copies.filter { $0.duty == .kept }, for: record, among: staying) { return true }
        return !record.copies.contains { $0.duty == .asked }
            && candidates(for: record, among: staying).isEmpty
    }

    /// Whether the object can get no further keeper until room is freed: all stores that could keep it have
    /// just declined, and cannot make room.
    package func isDeclinedByAll(_ id: ObjectID, now: Instant, isStuck: (SessionID) -> Bool) -> Bool {
        guard let record = objects[id], !record.copies.contains(where: { $0.duty == .asked }) else {
            return false
        }
        return candidates(for: record, among: staying).allSatisfy { $0.restsUntil > now && isStuck($0.id) }
    }

    mutating func review(_ id: ObjectID) {
        guard objects[id]?.isListed == false else { return }
        objects[id]?.isListed = true
        unprotected.append(id)
    }

    mutating func reviewAll() {
        for id in objects.rows.map(\.object.id) { review(id) }
    }

    /// - Returns: when a store that has declined can be asked again, if an object waits for that.
    mutating func protect(now: Instant, into actions: inout [DirectoryAction]) -> Instant {
        if unprotected.isEmpty { return .distantFuture }
        let (ids, staying) = (unprotected, staying)
        unprotected = []
        var wakeUp = Instant.distantFuture
        for id in ids {
            let retryAt = askKeepers(of: id, among: staying, now: now, into: &actions)
            relieveLeavers(of: id, among: staying, into: &actions)
            noteStranded(id)
            objects[id]?.isListed = false
            if retryAt != .distantFuture { review(id) }
            wakeUp = min(wakeUp, retryAt)
        }
        return wakeUp
    }

    /// The stores whose copies count.
    private var staying: Set<SessionID> {
        let hasEmbedded = stores.rows.contains { $0.site == .embedded && !$0.isDraining }
        return Set(stores.rows.filter { !$0.isDraining && !(hasEmbedded && $0.site == .scheduler) }.map(\.id))
    }

    private func isEnough(_ copies: [Copy], for record: ObjectRecord, among staying: Set<SessionID>) -> Bool {
        let keepers = copies.filter { staying.contains($0.store) }
        let isSafe =
            record.protection.isRecomputable || keepers.contains { stores[$0.store]?.site.isSafe == true }
        return keepers.count >= max(record.protection.replicas, isSafe ? 1 : 2)
    }

    /// The stores that could be further keepers.
    private func candidates(for record: ObjectRecord, among staying: Set<SessionID>) -> [StoreRecord] {
        stores.rows.filter { store in
            staying.contains(store.id) && store.memoryMax >= record.object.bytes
                && !record.copies.contains { $0.store == store.id && $0.duty != .none }
        }
    }

    /// - Returns: when to try again; the distant future if only an event can change something.
    private mutating func askKeepers(
        of id: ObjectID, among staying: Set<SessionID>, now: Instant, into actions: inout [DirectoryAction]
    ) -> Instant {
        while let record = objects[id],
            !isEnough(record.copies.filter { $0.duty != .none }, for: record, among: staying)
        {
            let candidates = candidates(for: record, among: staying)
            let rested = candidates.filter { $0.restsUntil <= now }
            guard let best = rested.max(by: { merit($0, for: record) < merit($1, for: record) }) else {
                return candidates.map(\.restsUntil).min() ?? .distantFuture
            }
            var copy = copy(of: id, at: best.id) ?? Copy(store: best.id)
            copy.duty = .asked
            setCopy(of: id, copy)
            actions.append(.command(.keep(record.object), to: best.id))
        }
        return .distantFuture
    }

    /// Best is a store that needs no copying, then the worker with the most room. The scheduler comes last.
    private func merit(_ store: StoreRecord, for record: ObjectRecord) -> (Int, Int) {
        func has(_ id: SessionID) -> Bool { record.copies.contains { $0.store == id && $0.isComplete } }
        let rank =
            store.site == .scheduler
            ? 0 : store.site == .embedded && has(.scheduler) ? 3 : has(store.id) ? 2 : 1
        return (rank, store.memoryMax - store.keptBytes)
    }

    /// Marks the draining stores that still keep an object although no other store is being asked for it.
    private mutating func noteStranded(_ id: ObjectID) {
        guard let copies = objects[id]?.copies, !copies.contains(where: { $0.duty == .asked }) else { return }
        for copy in copies where copy.duty == .kept && stores[copy.store]?.isDraining == true {
            // It is relieved when the transfer has ended.
            if transfers.contains(where: { $0.source == copy.store && $0.transfer.object == id }) { continue }
            stores[copy.store]?.isStranded = true
        }
    }

    private mutating func relieveLeavers(
        of id: ObjectID, among staying: Set<SessionID>, into actions: inout [DirectoryAction]
    ) {
        guard let kept = objects[id]?.copies.filter({ $0.duty == .kept }) else { return }
        let leavers = kept.filter { !staying.contains($0.store) }
        guard !leavers.isEmpty, leavers.count < kept.count, isProtected(id) else { return }
        for copy in leavers
        where !transfers.contains(where: { $0.source == copy.store && $0.transfer.object == id }) {
            actions.append(.command(.free(id), to: copy.store))
            dropCopy(of: id, at: copy.store, into: &actions)
        }
    }
}
