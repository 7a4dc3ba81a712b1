// What a durable store keeps of each fact: as much as a new scheduler needs to go on.

import Logging
import SchedulerCore
import Services
import SessionTransport
import StateStore
import TaskModel
import Wire

final class Recorder: Part {
    let tables: Tables
    private let objects: ObjectTables
    private let hosting: ServiceHosting
    private let results: Results

    private var needsSnapshot = false

    init(_ basics: Basics, hosting: ServiceHosting, results: Results) {
        tables = basics.tables
        objects = basics.objects
        self.hosting = hosting
        self.results = results
    }

    func record(_ number: UInt64, _ entry: Action.Entry) {
        state.lastNumber = number
        guard state.isDurable else { return }
        let (fact, writer) = (core.fact(number), state.writer)
        observer?.records(fact)
        switch (fact, entry) {
        case (.sessionOpened(let id, _, _), _):
            guard let client = client(id), client.isDurable else { return }
            state.sessions.insert(id)
            writeOpening(of: client, writer)
            if client.hasLeft { writer.write(.clientLeft, id) }
        case (.sessionClosed(let id), _):
            if state.sessions.remove(id) != nil { writer.write(.sessionClosed, id) }
        case (.submitted(let submission), .submitted(let task)):
            guard let client = durableClient(of: task) else { return }
            client.storeDefinitions(before: submission.task.sequence, writer)
            writeSubmission(of: task, at: submission.at, by: client, writer)
        case (.ended(let end), .ended(let task)):
            state.lastEnd = number
            if durableClient(of: task) != nil { writeEnd(of: task, at: end.at, writer) }
        case (.dispatched(let id, let attempt), _):
            if state.sessions.contains(id.session) { writer.write(dispatchOf: id, attempt) }
        case (.cancelled(let id), _):
            if state.sessions.contains(id.session) { writer.write(.cancelled, id.session, id.sequence) }
        case (.released(let id, let first, let count), _):
            if state.sessions.contains(id) { writer.write(.released, id, first, count) }
        case (.mayHaveRun(let id, let first, let count), _):
            if state.sessions.contains(id) { writer.write(.mayHaveRun, id, first, count) }
        case (.suspended(let id, let last), _):
            if state.sessions.contains(id) { writer.write(.suspended, id, last) }
        case (.restarted, _): writer.write(.restarted, .scheduler, leadership.epoch.rawValue)
        case (.submitted, _), (.ended, _):
            preconditionFailure("a fact about a task has the task as its entry")
        }
    }

    func recordDroppedCounts() {
        defer { peers.directory.changedCounts.removeAll(keepingCapacity: true) }
        guard state.isDurable else { return }
        for name in peers.directory.changedCounts.sorted() {
            let count = peers.directory.droppedCounts[name, default: 0]
            state.writer.write(.droppedResults, UInt64(count), of: name.text)
        }
    }

    /// Nil also if the session was closed in the turn that opened it. The store never hears of it.
    private func durableClient(of task: TaskHandle) -> ClientPeer? {
        guard tasks.holds(task), let client = peers.client(tasks[task].client), client.isDurable,
            !client.isClosed || state.sessions.contains(client.about.session)
        else { return nil }
        return client
    }

    private func writeOpening(of client: ClientPeer, _ writer: CommitWriter) {
        writer.write(.sessionOpened, client.about.session) {
            writer.bytes.uint64(core.incarnation(of: client.handle))
            writer.time(client.about.connectedAt)
            writer.bytes.uint32(core.snapshot(of: client.handle)?.tasksMax ?? 0)
            writer.text(client.hello.keyName ?? "")
            writer.bytes.uint32(UInt32(client.hello.fields.count))
            writer.bytes.fields(client.hello.fields)
        }
    }

    private func writeSubmission(
        of task: TaskHandle, at time: Instant, by client: ClientPeer, _ writer: CommitWriter
    ) {
        let entry = tasks[task]
        if let submission = entry.submission {
            writer.write(batchOf: entry.id.sequence, by: client)
            return writer.write(submission: submission, of: client, at: time)
        }
        writer.write(.submittedAndEnded, entry.id.session) {
            writer.bytes.uint64(entry.id.sequence)
            writer.time(time)
            writer.bytes.uint32(client.options.number(at: entry.options))
            writer.bytes.uint8(entry.result.contains(.attached) ? 1 : 0)
        }
    }

    private func writeEnd(of task: TaskHandle, at time: Instant, _ writer: CommitWriter) {
        let entry = tasks[task]
        guard let outcome = objects.wholeOutcome(of: task) else {
            preconditionFailure("an ended task has an outcome")
        }
        let object = objects.isInUse ? outcome.storedValue() : nil
        let kind: EntryKind =
            object == nil ? .ended : object?.digest == nil ? .endedWithObject : .endedWithDigest
        writer.write(kind, entry.id.session) {
            writer.time(time)
            // The next scheduler may number the backends differently.
            writer.text(entry.choice.backend == 0 ? "" : backends.name(entry.choice.backend))
            let start = writer.bytes.count
            writer.record(outcome)
            writer.bytes.complete(entry, at: start + Record.headerBytes)
        }
    }

    // MARK: Snapshots

    // A snapshot describes the present state with the same entries as the commits that it replaces, but
    // leaves out what is gone: closed sessions, released tasks, forgotten functions, and the arguments of
    // ended tasks, unless they are in the lineage of an object. So the size of the store is bounded by that
    // of the state, and there is only one way to read it.

    /// Call it when no actions are pending. It takes about as long as copying the state once, and the store
    /// asks for it only after as many bytes were appended.
    func storeSnapshotIfWanted() {
        guard state.store.wantsSnapshot || needsSnapshot, now >= leadership.settlesAt else { return }
        needsSnapshot = false
        // The old commits must mean the same as the snapshot: standbys go on from them, and so does the next
        // leader if the snapshot is never completed.
        for client in peers.allClients() { client.storeDefinitions(state.writer) }
        state.commit()
        let commits = snapshot()
        state.store.replace(with: commits)
        logger.info("snapshot taken", metadata: ["bytes": "\(commits.reduce(0) { $0 + $1.count })"])
    }

    /// The commits from which a new scheduler gets the durable sessions of this one.
    func snapshot() -> [[UInt8]] {
        let writer = CommitWriter(configuration)
        writer.write(.snapshot, .scheduler, leadership.epoch.rawValue)
        for token in state.workers.sorted() { writer.write(.workerJoined, .scheduler, token) }
        if state.knowsAllWorkers { writer.write(.knowsAllWorkers, .scheduler, 1) }
        let clients = peers.allClients().filter(\.isDurable)
        for client in clients.sorted(by: { $0.about.session.rawValue < $1.about.session.rawValue }) {
            write(client, writer)
        }
        results.batches.writeFetches(writer)
        for (name, count) in peers.directory.droppedCounts.byName {
            writer.write(.droppedResults, UInt64(count), of: name)
        }
        for key in state.keys.keys.sorted() {
            writer.write(.keyAdmitted, state.keys[key] == true ? 1 : 0, of: key)
        }
        hosting.host.snapshot { writer.write($0) }
        return writer.takeCommits()
    }

    private func write(_ client: ClientPeer, _ writer: CommitWriter) {
        let session = client.about.session
        writeOpening(of: client, writer)
        for (number, index) in client.options.indexes.sorted(by: { $0.key < $1.key }) where number != 0 {
            writer.write(optionsAt: index, of: client)
        }
        let defined = client.defined.functions.merging(client.defined.forgottenFunctions) { key, _ in key }
        for (_, key) in defined.sorted(by: { $0.key < $1.key }) {
            if let definition = functions[key].definition { writer.write(definition, of: client) }
        }
        for setup in client.defined.setups { writer.write(setup.record, of: client) }
        writeTasks(of: client, writer)
        for number in client.defined.forgottenFunctions.keys.sorted() {
            writer.write(.forgetFunction, of: session) { writer.bytes.uint32(number) }
        }
        writer.write(.watermark, session, core.snapshot(of: client.handle)?.watermark ?? 0)
        let suspended = core.suspendedUpTo(client.handle)
        if suspended > 0 { writer.write(.suspended, session, suspended) }
        if client.presence != .neverLeft { writer.write(.clientLeft, session) }
        if client.presence == .back { writer.write(.clientReturned, session) }
    }

    private func writeTasks(of client: ClientPeer, _ writer: CommitWriter) {
        var options = SnapshotOptions(client, writer)
        defer { options.finish() }
        var (released, run) = ([UInt64](), [UInt64]())
        for task in core.tasks(of: client.handle) {
            let (id, facts) = (tasks[task].id, core.facts(of: task))
            options.define(tasks[task].options)
            if let lineage = objects.entry(task)?.lineage {
                write(lineage, at: facts.submitted, of: client, writer)
            } else {
                writeSubmission(of: task, at: facts.submitted, by: client, writer)
            }
            if facts.undispatched > 0 { writer.write(dispatchOf: id, facts.undispatched, isUndone: true) }
            if let time = facts.ended { writeEnd(of: task, at: time, writer) }
            if facts.dispatched > 0 { writer.write(dispatchOf: id, facts.dispatched) }
            if facts.isCancelled { writer.write(.cancelled, id.session, id.sequence) }
            if facts.isReleased { released.append(id.sequence) }
            if facts.mayHaveRun { run.append(id.sequence) }
        }
        for (first, count) in run.runs { writer.write(.mayHaveRun, client.about.session, first, count) }
        // After all submissions, because these may depend on released tasks.
        for (first, count) in released.runs { writer.write(.released, client.about.session, first, count) }
    }

    /// Writes the submission of an ended task. If the client has forgotten its function, the number may have
    /// another meaning by now. The function is then defined under an unused one, for this task alone.
    private func write(_ lineage: Lineage, at time: Instant, of client: ClientPeer, _ writer: CommitWriter) {
        guard let submission = lineage.submission else { preconditionFailure("a client has submitted it") }
        func key(_ number: UInt32) -> FunctionKey? {
            client.defined.functions[number] ?? client.defined.forgottenFunctions[number]
        }
        let current = key(lineage.function.number).flatMap { functions[$0].definition }
        guard let definition = lineage.function.definition, current?.isEqual(to: definition) != true else {
            return writer.write(submission: submission, of: client, at: time)
        }
        var number = Limits.reservedFunctionsStart - 1
        while key(number) != nil { number -= 1 }
        writer.write(definition.detached(withFunction: number), of: client)
        let renumbered = submission.detached(withFunction: number, at: Submission.functionOffset)
        writer.write(submission: renumbered, of: client, at: time)
        writer.write(.forgetFunction, of: client.about.session) { writer.bytes.uint32(number) }
    }

    /// The store has entries that cannot be read, which a snapshot has to replace.
    func noteUnreadableEntry() { needsSnapshot = true }
}

extension CommitWriter {
    /// Writes a definition as its client has sent it.
    func write(_ type: RecordType, of session: SessionID, body: () -> Void) {
        write(EntryKind(ofDefinition: type), session) {
            let start = bytes.beginRecord(type)
            body()
            bytes.endRecord(start)
        }
    }
}

extension [UInt64] {
    /// The runs of consecutive numbers in an ascending list.
    var runs: [(first: UInt64, count: UInt64)] {
        var runs: [(first: UInt64, count: UInt64)] = []
        for number in self {
            if let last = runs.last, last.first + last.count == number {
                runs[runs.count - 1].count += 1
            } else {
                runs.append((number, 1))
            }
        }
        return runs
    }
}

extension CommitWriter {
    func write(_ definition: StoredRecord, of client: ClientPeer) {
        let start = definition.whole.lowerBound
        let type = definition.frame.withBytes(of: 0) { $0.copied(start..<start + 1) }[0]
        write(EntryKind(ofDefinition: RecordType(rawValue: type)), client.about.session) {
            record(definition)
        }
    }

    func write(submission: StoredRecord, of client: ClientPeer, at instant: Instant) {
        write(.submitted, client.about.session) {
            time(instant)
            record(submission)
        }
    }

    func write(dispatchOf task: TaskID, _ attempt: UInt32, isUndone: Bool = false) {
        write(isUndone ? .undispatched : .dispatched, task.session) {
            bytes.uint64(task.sequence)
            bytes.uint32(attempt)
        }
    }
}

extension StoredRecord {
    /// Whether both have the same body, and attachments of the same sizes.
    func isEqual(to other: StoredRecord) -> Bool {
        guard bodyCount == other.bodyCount, attachments == other.attachments else { return false }
        for attachment in 0..<Int(attachments) {
            let size = frame.byteCount(of: 1 + Int(firstAttachment) + attachment)
            guard size == other.frame.byteCount(of: 1 + Int(other.firstAttachment) + attachment) else {
                return false
            }
        }
        let body = frame.withBytes(of: 0) { $0.copied(self.body) }
        return body == other.frame.withBytes(of: 0) { $0.copied(other.body) }
    }
}
