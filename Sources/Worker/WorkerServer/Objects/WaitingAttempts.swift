// Attempts that need the worker's store wait here, before the core gets them: until their objects are in
// memory, and there is room for their results.

import Logging
import ObjectCore
import ObjectStore
import SessionTransport
import TaskModel
import Wire
import WorkerCore

struct WaitingAttempt {
    let order: AttemptOrder
    var payload: AttemptPayload
    let objects: [SizedObject]
}

extension WorkerLoop {
    /// Admits the attempt when the store is ready for it. Returns false if it does not need the store.
    func waitForStore(_ order: AttemptOrder, _ payload: AttemptPayload) throws(WireError) -> Bool {
        var payload = payload
        payload.resultBytes = order.hosting == nil ? resultSizes.expected(of: payload.function) : 0
        let isBehind = order.host.map { heldBackGuests.has(guestsOf: $0) } ?? false
        let needsObjects = payload.record.flags & Record.needsObjects != 0
        guard needsObjects || payload.resultBytes > 0 || isBehind, let frame = payload.frame else {
            return false
        }
        // An actor that cannot be moved goes on during a drain.
        guard !stage.isDraining || order.host != nil, waiting.isEmpty || waitingClaims[order.id] == nil else {
            link.giveBack(order.id)
            return true
        }
        let objects = needsObjects ? try Self.objects(in: payload.record, of: frame) : []
        if payload.resultBytes == 0, waiting.isEmpty, let claim = store.joinClaim(for: objects) {
            payload.claim = claim
            payload.objects = objects.map { store.value($0.id) }
            admit(order, payload)
            return true
        }
        let claim = store.claim(objects, resultBytes: payload.resultBytes, now: now)
        payload.claim = claim
        definitions.retain(payload.function)
        waiting[claim] = WaitingAttempt(order: order, payload: payload, objects: objects)
        waitingClaims[order.id] = claim
        if let host = order.host, core.find(host).map({ core.belongsToActor($0) }) == true {
            heldBackGuests.add(claim, of: host)
        }
        // At once, so that the attempts that follow it in a chain find it.
        if waiting.count == 1 { tendStore() }
        return true
    }

    private static func objects(in record: Record, of frame: ReceivedFrame) throws(WireError) -> [SizedObject]
    {
        try frame.withBytes(of: 0) { (bytes) throws(WireError) in
            var reader = ByteReader(body: record, of: bytes)
            let assignment = try Assignment(decoding: &reader, flags: record.flags)
            var objects: [SizedObject] = []
            for _ in 0...assignment.dependencies {
                let payload = try reader.payload()
                if payload.form == .stored { objects.append(try StoredReference(payload, in: bytes).object) }
            }
            return objects
        }
    }

    /// Lets the store work, and handles what it has to say.
    func tendStore() {
        store.turn(now: now)
        while let output = store.nextOutput() {
            switch output {
            case .message(let message, let attachments):
                if link.takesObjects { link.outgoing.write(message, attachments) }
            case .warning(let text): logger.warning("\(text)")
            case .ready(let claim): if !heldBackGuests.noteReady(claim) { admitWaiting(claim) }
            case .failed(let claim, let failure): failWaiting(claim, failure)
            }
        }
        admitHeldBack()
    }

    private func admitHeldBack() {
        while let claim = heldBackGuests.next() { admitWaiting(claim) }
    }

    private func admitWaiting(_ claim: ClaimID) {
        guard var attempt = takeWaiting(claim) else { return }
        attempt.payload.objects = attempt.objects.map { store.value($0.id) }
        admit(attempt.order, attempt.payload)
        definitions.release(attempt.payload.function)
    }

    private func failWaiting(_ claim: ClaimID, _ failure: ClaimFailure) {
        guard let id = dropWaiting(claim) else { return }
        switch failure {
        case .unavailable: link.giveBack(id)
        // The scheduler knows of a worker with a larger store, or it would have refused the task.
        case .noRoom, .tooLarge: link.giveBack(id, flags: Record.lacksRoom)
        case .noMemory(let bytes): writeShortOfMemory(id, bytes: bytes)
        }
    }

    /// Drops an attempt that waits here. Returns false if it does not.
    func dropWaiting(_ attempt: AttemptID) -> Bool {
        if packages.isInUse, !packages.drop(self, where: { $0 == attempt }).isEmpty { return true }
        guard !waiting.isEmpty, waitingClaims[attempt].flatMap({ dropWaiting($0) }) != nil else {
            return false
        }
        admitHeldBack()
        return true
    }

    /// Drops the attempts that wait here, or those of one session, and returns them, oldest first.
    /// - Parameter kept: attempts that go on waiting for their packages.
    @discardableResult
    func dropAllWaiting(of session: SessionID? = nil, keeping kept: Set<AttemptID> = []) -> [AttemptID] {
        let claims = waiting.filter { session == nil || $0.value.order.id.task.session == session }.keys
        defer { admitHeldBack() }
        return claims.sorted { $0.rawValue < $1.rawValue }.compactMap { dropWaiting($0) }
            + packages.drop(self) { (session == nil || $0.task.session == session) && !kept.contains($0) }
    }

    private func dropWaiting(_ claim: ClaimID) -> AttemptID? {
        guard let attempt = takeWaiting(claim) else { return nil }
        store.release(claim, now: now)
        definitions.release(attempt.payload.function)
        return attempt.order.id
    }

    private func takeWaiting(_ claim: ClaimID) -> WaitingAttempt? {
        guard let attempt = waiting.removeValue(forKey: claim) else { return nil }
        waitingClaims[attempt.order.id] = nil
        if let host = attempt.order.host { heldBackGuests.remove(claim, of: host) }
        return attempt
    }

    /// Gives up the room of an attempt that has ended, or that waits for tasks which may need it.
    func releaseClaim(of handle: AttemptHandle) {
        guard let claim = payloads[Int(handle.index)].claim.take() else { return }
        store.release(claim, now: now)
    }
}
