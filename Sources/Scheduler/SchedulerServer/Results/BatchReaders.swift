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

final class BatchReaders: Part {
    let tables: Tables
    private let objects: ObjectTables
    private let outbox: Outbox
    private let catalog: Catalog
    private let ledger: TaskLedger
    private let batches: BatchResults

    /// The original of each attached task that has ended, until its value is sent.
    private var unsentCopies: [TaskHandle: TaskHandle] = [:]

    init(_ basics: Basics, catalog: Catalog, ledger: TaskLedger, batches: BatchResults) {
        tables = basics.tables
        objects = basics.objects
        outbox = basics.outbox
        self.catalog = catalog
        self.ledger = ledger
        self.batches = batches
    }

    func submitAttached(
        _ submission: Submission, _ record: StoredRecord, from client: ClientPeer
    ) throws(WireError) {
        guard submission.arguments.form == .inline, submission.arguments.inlineCount == 16,
            submission.dependencies == 0
        else { throw WireError("an attached task does not name one original") }
        let (function, requirement) = try catalog.definitions.standInFunction(of: client)
        let admission = core.admitPut(
            client.handle, sequence: submission.sequence, function: function, requirement: requirement,
            now: now, into: &actions)
        switch admission {
        case .admitted(let task):
            absorb(.taskAttached(task))
            ledger.addEntry(task, record, bytes: 0, function: function, options: 0, of: client)
            tasks[task].result.insert(.attached)
            attach(task)
        case .duplicate: return
        case .refused(let refusal):
            let id = TaskID(session: client.about.session, sequence: submission.sequence)
            outbox.sendRefusal(submission.sequence, SubmitRefusal(refusal, id), named: "", to: client)
        case .malformed(let misnumbering): throw WireError(misnumbering, submission.sequence)
        }
    }

    func attachRestored(of client: ClientPeer) {
        batches.review(client)
        for task in core.tasks(of: client.handle) {
            if core.awaitsOriginal(task) { attach(task) }
            if tasks[task].result.contains(.ended) { batches.retainIfDone(task, of: client) }
            batches.listRestored(task, of: client)
        }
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

    private func attach(_ task: TaskHandle) {
        batches.beginUse()
        guard let original = original(of: task) else {
            return finishWithoutOriginal(task, originalID(of: task) ?? tasks[task].id)
        }
        guard core.snapshot(of: original)?.phase == .settled else {
            // Clients that look at a batch again and again have left their earlier tasks here.
            let others = batches.removeAttached(to: original)?.filter { core.awaitsOriginal($0) } ?? []
            batches.addAttached(others + [task], to: original)
            return
        }
        copyOrFetch(original, for: task)
    }

    /// Ends an attached task, or lets it wait until the object of its original is here.
    private func copyOrFetch(_ original: TaskHandle, for task: TaskHandle) {
        guard core.awaitsOriginal(task), let outcome = objects.wholeOutcome(of: original) else { return }
        guard objects.isInUse, outcome.storedValue() != nil else {
            return copy(outcome, of: original, to: task)
        }
        if core.isReleased(original) { return finishWithoutOriginal(task, tasks[original].id) }
        batches.addAttached([task], to: original)
        guard let value = objects[original].value else { return absorbValueEvent(.wanted(original)) }
        objects.claim([value.object], for: .copies(original))
    }

    private func serveAttached(to original: TaskHandle) {
        takeAttached(to: original) { copyOrFetch(original, for: $0) }
    }

    func copyFetched(_ original: TaskHandle) {
        guard core.isCurrent(original), let outcome = tasks[original].outcome else { return }
        guard let id = objects[original].value?.object.id, objects.store.isInMemory(id) else {
            return serveAttached(to: original)
        }
        let link = OutgoingLink()
        link.write(outcome, tasks[original], with: .whole(objects.store.value(id)))
        let whole = StoredRecord(link.lastRecord, .ofNoPeer)
        takeAttached(to: original) { copy(whole, of: original, to: $0) }
    }

    func failCopies(of original: TaskHandle, _ failure: ClaimFailure) {
        guard core.isCurrent(original) else { return }
        guard let detail = ledger.causes.describe(failure, toFetch: original) else {
            return serveAttached(to: original)
        }
        loseAttached(to: original, .limitExceeded, detail)
    }

    func loseAttached(to original: TaskHandle, _ reason: OutcomeReason, _ detail: String) {
        takeAttached(to: original) { lose($0, reason, detail) }
    }

    /// Calls `serve` for the tasks that wait for an original. Its retention only begins after them.
    private func takeAttached(to original: TaskHandle, serve: (TaskHandle) -> Void) {
        guard let waiting = batches.removeAttached(to: original) else { return }
        for task in waiting where core.awaitsOriginal(task) { serve(task) }
        if let owner = peers.client(tasks[original].client) { batches.retainIfDone(original, of: owner) }
    }

    private func copy(_ outcome: StoredRecord, of original: TaskHandle, to task: TaskHandle) {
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
        unsentCopies[task] = original
    }

    /// The outcome of an attached task is being sent with its value.
    func noteFetch(by task: TaskHandle) {
        guard let original = unsentCopies.removeValue(forKey: task), core.isCurrent(original),
            let owner = peers.client(tasks[original].client)
        else { return }
        tasks[original].result.insert(.fetched)
        batches.retainIfDone(original, of: owner)
        batches.noteRead(original, of: owner)
    }

    private func finishWithoutOriginal(_ task: TaskHandle, _ original: TaskID) {
        let detail =
            "no batch keeps the task \(original): its batch was dropped, or its result was kept for all of "
            + "--results-retention or --results-expiry, or other results needed its room (--results-max), "
            + "or its program has left more sessions than --results-sessions allows"
        lose(task, .sessionClosed, detail)
    }

    private func lose(_ task: TaskHandle, _ reason: OutcomeReason, _ detail: String) {
        guard core.awaitsOriginal(task) else { return }
        let link = OutgoingLink()
        let made = MadeOutcome(status: .lost, reason: reason, attempt: 0, worker: .scheduler, detail: detail)
        link.write(made, of: tasks[task])
        finish(task, with: StoredRecord(link.lastRecord, .ofNoPeer), waited: 0)
    }

    private func finish(_ task: TaskHandle, with outcome: StoredRecord, waited: UInt32) {
        ledger.releaseArguments(of: task)
        tasks.keep(outcome, for: task, waitedMicroseconds: waited)
        core.finish(attached: task, as: outcome.end(at: now), now: now, into: &actions)
    }

    /// The outcome of a task has been recorded. It may have attached tasks even if its client has returned,
    /// so that its session is no batch any more.
    func keepResult(of task: TaskHandle, _ client: ClientPeer) {
        if client.batch != nil { batches.addResult(of: task, client) }
        serveAttached(to: task)
        batches.retainIfDone(task, of: client)
        batches.review(client)
    }

    /// Called before the entry of a task is removed.
    func forgetResult(of task: TaskHandle) {
        batches.uncount(task)
        unsentCopies[task] = nil
        for attached in batches.removeAttached(to: task) ?? [] {
            finishWithoutOriginal(attached, tasks[task].id)
        }
        if let client = peers.client(tasks[task].client) { batches.review(client) }
    }
}
