// A client reads a result of a batch through a task of its own that is *attached* to the original, and gets
// a copy of its outcome, which shares the large parts. The result counts as fetched when the copy has been
// sent with its value. A large value is only sent on request.
//
// The session of a lost client may have results that are objects. They are fetched for the copy.

import ObjectCore
import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

extension SchedulerLoop {
    mutating func submitAttached(
        _ submission: Submission, _ record: StoredRecord, from client: ClientPeer
    ) throws(WireError) {
        guard submission.arguments.form == .inline, submission.arguments.inlineCount == 16,
            submission.dependencies == 0
        else { throw WireError("an attached task does not name one original") }
        let (function, requirement) = try standInFunction(of: client)
        let admission = core.admitPut(
            client.handle, sequence: submission.sequence, function: function, requirement: requirement,
            now: now, into: &actions)
        switch admission {
        case .admitted(let task):
            absorb(.taskAttached(task))
            addEntry(task, record, bytes: 0, function: function, options: 0, of: client)
            tasks[task].result.insert(.attached)
            attach(task)
        case .duplicate: return
        case .refused(let refusal):
            let id = TaskID(session: client.about.session, sequence: submission.sequence)
            sendRefusal(submission.sequence, SubmitRefusal(refusal, id), named: "", to: client)
        case .malformed(let misnumbering): throw WireError(misnumbering, submission.sequence)
        }
    }

    mutating func attachRestored(of client: ClientPeer) {
        review(client)
        for task in core.tasks(of: client.handle) {
            if core.awaitsOriginal(task) { attach(task) }
            if tasks[task].result.contains(.ended) { retainIfDone(task, of: client) }
            listRestored(task, of: client)
        }
        // The last leader may have stored that the client has left, and not what follows from it.
        endWhatNeeds(client)
    }

    /// The task of a batch to which this one is attached, if both are still there.
    func original(of task: TaskHandle) -> TaskHandle? {
        guard core.awaitsOriginal(task), let original = originalID(of: task).flatMap({ core.task($0) }),
            original != task, tasks.holds(original), !core.isReleased(original),
            peers.client(tasks[original].client)?.batch != nil
        else { return nil }
        return original
    }

    private func originalID(of task: TaskHandle) -> TaskID? {
        guard let record = tasks[task].submission else { return nil }
        return record.withBody { (body, bytes) throws(WireError) in
            let payload = try Submission(decoding: &body, flags: record.flags).arguments
            var reader = ByteReader(bytes, at: payload.inline.lowerBound)
            let session = SessionID(try reader.uint64("session"))
            return TaskID(session: session, sequence: try reader.uint64("sequence"))
        }
    }

    private mutating func attach(_ task: TaskHandle) {
        batches.isInUse = true
        guard let original = original(of: task) else {
            return finishWithoutOriginal(task, originalID(of: task) ?? tasks[task].id)
        }
        guard core.snapshot(of: original)?.phase == .settled else {
            // Clients that look at a batch again and again have left their earlier tasks here.
            let others = batches.attached[original]?.filter { core.awaitsOriginal($0) } ?? []
            batches.attached[original] = others + [task]
            return
        }
        copyOrFetch(original, for: task)
    }

    /// Ends an attached task, or lets it wait until the object of its original is here.
    private mutating func copyOrFetch(_ original: TaskHandle, for task: TaskHandle) {
        guard core.awaitsOriginal(task), let outcome = wholeOutcome(of: original) else { return }
        guard let objects = objectsInUse, outcome.storedValue() != nil else {
            return copy(outcome, of: original, to: task)
        }
        if core.isReleased(original) { return finishWithoutOriginal(task, tasks[original].id) }
        batches.attached[original, default: []].append(task)
        guard let value = objects[original].value else { return absorbValueEvent(.wanted(original)) }
        objects.uses[objects.store.claim([value.object], mayWait: true, now: now)] = .copies(original)
    }

    mutating func serveAttached(to original: TaskHandle) {
        takeAttached(to: original) { $0.copyOrFetch(original, for: $1) }
    }

    mutating func copyFetched(_ original: TaskHandle, _ objects: ObjectTables) {
        guard core.isCurrent(original), let outcome = tasks[original].outcome else { return }
        guard let id = objects[original].value?.object.id, objects.store.isInMemory(id) else {
            return serveAttached(to: original)
        }
        let link = OutgoingLink()
        Self.write(outcome, tasks[original], with: .whole(objects.store.value(id)), over: link)
        let whole = StoredRecord(link.lastRecord, .ofNoPeer)
        takeAttached(to: original) { $0.copy(whole, of: original, to: $1) }
    }

    mutating func failCopies(of original: TaskHandle, _ failure: ClaimFailure) {
        guard core.isCurrent(original) else { return }
        guard let detail = describe(failure, toFetch: original) else { return serveAttached(to: original) }
        loseAttached(to: original, .limitExceeded, detail)
    }

    mutating func loseAttached(to original: TaskHandle, _ reason: OutcomeReason, _ detail: String) {
        takeAttached(to: original) { $0.lose($1, reason, detail) }
    }

    /// Calls `serve` for the tasks that wait for an original. Its retention only begins after them.
    private mutating func takeAttached(to original: TaskHandle, serve: (inout Self, TaskHandle) -> Void) {
        guard let waiting = batches.attached.removeValue(forKey: original) else { return }
        for task in waiting where core.awaitsOriginal(task) { serve(&self, task) }
        if let owner = peers.client(tasks[original].client) { retainIfDone(original, of: owner) }
    }

    private mutating func copy(_ outcome: StoredRecord, of original: TaskHandle, to task: TaskHandle) {
        var head = outcome.head()
        head.attempt = AttemptID(task: tasks[task].id, number: head.attempt.number)
        var writer = ByteWriter()
        let start = writer.beginRecord(.outcome, attachments: Int(outcome.attachments))
        writer.outcomeHead(head)
        outcome.frame.withBytes(of: 0) {
            writer.raw($0.extracting(head.detailStart..<outcome.body.upperBound))
        }
        writer.endRecord(start)
        let parts = (0..<Int(outcome.attachments)).map {
            outcome.frame.share(part: 1 + Int(outcome.firstAttachment) + $0)
        }
        let entry = tasks[original]
        (tasks[task].choice, tasks[task].estimatedMicroseconds) = (entry.choice, entry.estimatedMicroseconds)
        finish(task, with: StoredRecord((writer.take(), parts), .ofNoPeer), waited: entry.waitedMicroseconds)
        batches.unsentCopies[task] = original
    }

    /// The outcome of an attached task is being sent with its value.
    mutating func noteFetch(by task: TaskHandle) {
        guard let original = batches.unsentCopies.removeValue(forKey: task), core.isCurrent(original),
            let owner = peers.client(tasks[original].client)
        else { return }
        tasks[original].result.insert(.fetched)
        retainIfDone(original, of: owner)
        noteRead(original, of: owner)
    }

    mutating func finishWithoutOriginal(_ task: TaskHandle, _ original: TaskID) {
        let detail =
            "no batch keeps the task \(original): its batch was dropped, or its result was kept for all of "
            + "--results-retention or --results-expiry, or other results needed its room"
        lose(task, .sessionClosed, detail)
    }

    private mutating func lose(_ task: TaskHandle, _ reason: OutcomeReason, _ detail: String) {
        guard core.awaitsOriginal(task) else { return }
        let link = OutgoingLink()
        let made = MadeOutcome(status: .lost, reason: reason, attempt: 0, worker: .scheduler, detail: detail)
        Self.write(made, of: tasks[task], over: link)
        finish(task, with: StoredRecord(link.lastRecord, .ofNoPeer), waited: 0)
    }

    private mutating func finish(_ task: TaskHandle, with outcome: StoredRecord, waited: UInt32) {
        releaseArguments(of: task)
        tasks.keep(outcome, for: task, waitedMicroseconds: waited)
        core.finish(attached: task, as: outcome.end(at: now), now: now, into: &actions)
    }
}
