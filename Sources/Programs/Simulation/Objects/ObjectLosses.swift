// When a value may be lost, when a function may run again, and which outcomes a task may have.

import ObjectStore
import TaskModel
import Wire

extension ObjectAuditor {
    /// - Parameter inSafeStore: a copy in the scheduler's process needs no second one, so damage to it is
    ///   beyond what was promised.
    func noteDamage(to object: ObjectID, inSafeStore: Bool) {
        failures += inSafeStore ? 2 : 1
        harmed.insert(object)
        damaged.insert(object)
    }

    func noteLoss(of worker: SessionID, _ store: AuditedStore?) {
        guard lostWorkers.insert(worker).inserted else { return }
        failures += 1
        harmed.formUnion(
            sizes.keys.filter { holders[$0]?.contains(worker) == true || store?.has($0) == true })
    }

    func declaresLost(_ task: ObjectTask?) {
        world.count(object: .lost)
        let stores = world.allWorkers.compactMap(\.store) + [schedulerStore]
        let isBeyondProtection = failures > 1 || setting.mayLackRoom || stores.contains { $0.wasStuck }
        guard let task else {
            isConversionLost = true
            return expect(failures > 0, "a converted value is lost without a failure")
        }
        world.note("the scheduler declares the value of \(task.id) lost")
        guard let object = task.object.take() else {
            return expect(false, "no object is lost", task.id)
        }
        (task.isMissing, task.wasMissing, task.lostIn) = (true, true, turn)
        expect(harmed.contains(object), "\(object) is lost, and no failure has touched it", task.id)
        let keepers = (keepers[object] ?? []).subtracting(lostWorkers)
        expect(
            keepers.isEmpty || damaged.contains(object), "\(object) is lost while a worker keeps it", task.id)
        // A task that is stopped, and a recomputation, do not wait for the second copy.
        if isBeyondProtection || task.isCancelled || task.hasDeadline || task.recomputedInWave == world.wave {
            task.wasLostBeyondProtection = true
        } else {
            expect(!task.isProtected, "a value with a second copy is lost by a single failure", task.id)
        }
    }

    /// A value that a lost one would need is only discarded to make room.
    func discards(_ task: ObjectTask) {
        world.note("the scheduler discards the value of \(task.id)")
        world.count(object: .discarded)
        expect(task.isReleased, "a value is discarded that its client holds", task.id)
        (task.object, task.isMissing, task.wasMissing) = (nil, true, true)
        guard roomLackedIn < turn else { return }
        let isMissed = task.consumers.map { ordered[$0] }.contains {
            $0.isMissing && $0.lostIn < turn && $0.isIdempotent && !$0.isReleased && !mayLackLineage($0)
        }
        expect(!isMissed, "a value is discarded that a lost one needs", task.id)
    }

    func recomputes(_ task: ObjectTask, as id: TaskID) {
        world.note("the scheduler computes \(task.id) again as \(id)")
        originals[id] = task
        expect(task.isIdempotent && !task.isPut, "a task runs again that must not", task.id)
        expect(task.isMissing, "a value is computed again that is not missing", task.id)
        expect(task.recomputedUntil != .max, "a value is computed again twice at once", task.id)
        checkNobodyBrings(task)
        let consumers = task.consumers.map { ordered[$0] }
        // What was needed while workers were awaited is computed afterwards.
        let since = turn == waitForWorkers.until ? waitForWorkers.from : turn
        let isNeeded =
            task.isWanted || !task.isAnswered && !task.isOutcomeSent || task.hasSwiftConsumer
            || (since..<turn).contains(task.sentIn)
            || consumers.contains { $0.endedIn ?? .max >= since || $0.recomputedUntil >= turn }
        expect(isNeeded, "a value is computed again that nobody needs", task.id)
        let above = consumers.filter { $0.recomputedUntil == .max }.map(\.recomputationDepth).max() ?? 0
        (task.recomputedUntil, task.recomputedInWave, task.recomputationDepth) = (.max, world.wave, above + 1)
        world.count(object: above >= 2 ? .recomputedAtDepth3 : .recomputed)
        if above == setting.lineageDepthMax - 1 { world.count(object: .recomputedAtDepthLimit) }
        // In a durable session, attempts that are sent together may exceed the limit.
        expect(
            above < setting.lineageDepthMax || task.isDurable,
            "a chain of \(above + 1) tasks runs again", task.id)
    }

    // MARK: Outcomes

    func judge(_ head: OutcomeHead, _ detail: String, of task: ObjectTask) {
        defer { (task.isOutcomeSent, task.sentIn) = (true, turn) }
        if head.status == .value {
            if !task.isOutcomeSent { checkCopies(of: task) }
            return
        }
        if !task.isOutcomeSent, task.object == nil, !task.wasMissing { task.hasFailed = true }
        if head.reason == .valueLost { world.count(object: .valueLost) }
        if head.status == .refused { world.count(object: .refused) }
        expect(
            mayFail(task, head.status, head.reason),
            "a task ends as \(head.status), \(head.reason) without a cause: \(detail)", task.id)
    }

    private func mayFail(_ task: ObjectTask, _ status: OutcomeStatus, _ reason: OutcomeReason) -> Bool {
        if reason == .dependencyFailed {
            // Those of released tasks are not sent, so a failure may be known only by its cause.
            return task.inputs.contains { $0.hasFailed || mayBeRefused($0) || lacksArguments($0) }
                || mayLackConversion(task)
        }
        switch status {
        case .value: return true
        case .exception: return task.hasRaised
        case .cancelled: return task.isCancelled
        case .timedOut: return task.hasDeadline
        case .refused: return reason == .limitExceeded && mayBeRefused(task)
        case .lost:
            // The answer to a request for the value of a task that was released meanwhile, or refused.
            if reason == .sessionClosed {
                return task.isReleased || task.isOutcomeSent && (task.hasFailed || mayBeRefused(task))
            }
            if reason == .valueLost { return mayStayMissing(task) || mayLackInput(task) }
            if reason == .limitExceeded {
                return task.bytesMax > schedulerStore.local.settings.memoryMax
            }
            return (reason == .workerLost || reason == .notIdempotent) && mayEndWithWorker(task)
        }
    }

    /// A result is only too large if the task cannot run again at a store that holds it.
    func failsForSize(_ task: ObjectTask, bytes: Int) {
        guard task.isIdempotent, !task.isCancelled, !task.hasDeadline else { return }
        let isRoomy = world.allWorkers.contains { worker in
            let session = worker.session
            return joined[session] != nil && !draining.contains(session) && !lostWorkers.contains(session)
                && worker.store?.local.settings.memoryMax ?? 0 >= bytes
        }
        expect(!isRoomy, "a result is too large although another store could hold it", task.id)
    }

    private func mayEndWithWorker(_ task: ObjectTask) -> Bool {
        // An attempt that waits in the scheduler for its objects has a worker too.
        (wasOnLostWorker(task) || setting.hasStoreless && !lostWorkers.isEmpty)
            && (!task.isIdempotent || lostWorkers.count >= Limits.workerLossesMax)
            || !task.isIdempotent && (wasOnLostWorker(task) || task.wasInterrupted)
    }

    private func mayBeRefused(_ task: ObjectTask) -> Bool {
        isTooLarge(task) || task.isPut && task.foundDiskFull
    }

    private func isTooLarge(_ task: ObjectTask) -> Bool {
        let bytes = task.inputs.reduce(task.argumentBytes) { $0 + $1.bytesMax }
        return bytes > setting.memorySizes.min() ?? 0
    }

    private func lacksArguments(_ task: ObjectTask) -> Bool {
        !task.isDurable && harmed.contains(ObjectID(task: task.id, number: 0))
    }

    private var mayLackRoomForLineage: Bool { setting.lineageBytesMax < Limits.lineageBytesMax }

    func mayLackLineage(_ task: ObjectTask) -> Bool {
        mayLackRoomForLineage || task.height > setting.lineageDepthMax
    }

    private func mayLackConversion(_ task: ObjectTask) -> Bool {
        task.function.kind == .swift
            && (isConversionLost && mayLackRoomForLineage && !task.isDurable
                || lostWorkers.count >= Limits.workerLossesMax
                || task.inputs.contains { mayStayMissing($0) || $0.bytesMax == ObjectSetting.giantBytes })
    }

    private func mayLackInput(_ task: ObjectTask) -> Bool {
        lacksArguments(task) || task.inputs.contains(where: mayStayMissing) || mayLackConversion(task)
    }

    /// Whether the value was missing, and there is a reason why it cannot be computed again.
    private func mayStayMissing(_ task: ObjectTask) -> Bool {
        guard task.wasMissing else { return false }
        // In a durable session, a value that has no lineage is in its outcome.
        let lacksLineage = !task.isDurable && (task.isPut || !task.isIdempotent || mayLackLineage(task))
        if task.wasLostBeyondProtection, lacksLineage { return true }
        // A recomputation that lacks an input may end before the observer hears of it.
        guard task.recomputedInWave >= 0 else { return mayLackInput(task) }
        return task.hasRaised || isTooLarge(task) || mayEndWithWorker(task) || mayLackInput(task)
    }

    /// The further copies exist before the outcome is sent, if there were stores with room all the time.
    private func checkCopies(of task: ObjectTask) {
        guard task.isProtected, let object = task.object, let bytes = sizes[object], !harmed.contains(object),
            !task.isCancelled, !task.hasDeadline, !task.wasMissing, !task.isReleased
        else { return }
        checkCopies(of: object, bytes: bytes, task, joinedBefore: task.submittedIn, "the outcome is sent")
    }

    /// Copies that were lost or could not be made at first are made later.
    func checkReplicasAtRest() {
        for task in ordered where task.replicas > 1 && task.isProtected && !task.isReleased {
            // What is put has its object from the start, even if it is refused or cancelled.
            guard task.endedIn != nil, !task.hasFailed, let object = task.object, let bytes = sizes[object]
            else { continue }
            checkCopies(of: object, bytes: bytes, task, joinedBefore: .max, "the world rests")
        }
    }

    private func checkCopies(
        of object: ObjectID, bytes: Int, _ task: ObjectTask, joinedBefore: Int, _ moment: String
    ) {
        let workers = world.allWorkers.filter { worker in
            let session = worker.session
            return joined[session] ?? .max < joinedBefore && !worker.isGone && !draining.contains(session)
                && !lostWorkers.contains(session)
        }
        schedulerStore.noteTrouble()
        let possible =
            workers.compactMap(\.store) + (setting.hasEmbedded ? [] : [schedulerStore])
        let copies = (world.allWorkers.compactMap(\.store) + [schedulerStore]).filter { $0.has(object) }
        let needed = task.replicas == 1 && copies.contains(where: \.isSafe) ? 1 : max(2, task.replicas)
        let withRoom = possible.count { $0.local.settings.memoryMax >= bytes && !$0.wasStuck }
        if needed == 2 { world.count(object: .secondCopyAwaited) }
        if min(needed, withRoom) > 2 { world.count(object: .thirdCopyAwaited) }
        expect(
            copies.count >= min(needed, withRoom), "\(moment) while \(object) has \(copies.count) copies",
            task.id)
    }
}
