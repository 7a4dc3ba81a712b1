// A snapshot describes the present state with the same entries as the commits that it replaces, but leaves
// out what is gone: closed sessions, released tasks, forgotten functions, and the arguments of ended tasks,
// unless they are in the lineage of an object. So the size of the store is bounded by that of the state, and
// there is only one way to read it.

import Logging
import SchedulerCore
import Services
import SessionTransport
import StateStore
import TaskModel
import Wire

extension SchedulerLoop {
    /// Call it when no actions are pending. It takes about as long as copying the state once, and the store
    /// asks for it only after as many bytes were appended.
    mutating func storeSnapshotIfWanted() {
        guard state.store.wantsSnapshot || leadership.hasSkipped, now >= leadership.settlesAt else { return }
        leadership.hasSkipped = false
        // The old commits must mean the same as the snapshot: standbys go on from them, and so does the next
        // leader if the snapshot is never completed.
        for client in peers.allClients() {
            for (definition, _) in client.unstored { state.writer.write(definition, of: client) }
            client.unstored.removeAll()
        }
        state.commit()
        let commits = snapshot()
        state.store.replace(with: commits)
        logger.info("snapshot taken", metadata: ["bytes": "\(commits.reduce(0) { $0 + $1.count })"])
    }

    /// The commits from which a new scheduler gets the durable sessions of this one.
    package func snapshot() -> [[UInt8]] {
        let writer = CommitWriter(configuration)
        writer.write(.snapshot, .scheduler, leadership.epoch.rawValue)
        for token in returning.recordedWorkers.sorted() { writer.write(.workerJoined, .scheduler, token) }
        let clients = peers.allClients().filter(\.isDurable)
        for client in clients.sorted(by: { $0.about.session.rawValue < $1.about.session.rawValue }) {
            write(client, writer)
        }
        for result in batches.retained where isRetained(result) {
            if state.sessions.contains(tasks[result.task].id.session) { writeFetch(result, writer) }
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
        let defined = client.functions.merging(client.forgottenFunctions) { key, _ in key }
        for (_, key) in defined.sorted(by: { $0.key < $1.key }) {
            if let definition = functions[key].definition { writer.write(definition, of: client) }
        }
        for setup in client.setups { writer.write(setup.record, of: client) }
        writeTasks(of: client, writer)
        for number in client.forgottenFunctions.keys.sorted() {
            writer.write(.forgetFunction, of: session) { writer.bytes.uint32(number) }
        }
        writer.write(.watermark, session, core.snapshot(of: client.handle)?.watermark ?? 0)
        if client.hasEverLeft { writer.write(.clientLeft, session) }
        if client.hasEverLeft, !client.hasLeft { writer.write(.clientReturned, session) }
    }

    private func writeTasks(of client: ClientPeer, _ writer: CommitWriter) {
        var options = SnapshotOptions(client, writer)
        defer { options.finish() }
        var released: [UInt64] = []
        for task in core.tasks(of: client.handle) {
            let (id, facts) = (tasks[task].id, core.facts(of: task))
            options.define(tasks[task].options)
            if let lineage = objectsInUse?.tasks[task.index]?.lineage {
                write(lineage, at: facts.submitted, of: client, writer)
            } else {
                writeSubmission(of: task, at: facts.submitted, by: client, writer)
            }
            if facts.undispatched > 0 { writer.write(dispatchOf: id, facts.undispatched, isUndone: true) }
            if let time = facts.ended { writeEnd(of: task, at: time, writer) }
            if facts.dispatched > 0 { writer.write(dispatchOf: id, facts.dispatched) }
            if facts.isCancelled { writer.write(.cancelled, id.session, id.sequence) }
            if facts.isReleased { released.append(id.sequence) }
        }
        // After all submissions, because these may depend on released tasks.
        for (first, count) in released.runs { writer.write(.released, client.about.session, first, count) }
    }

    /// Writes the submission of an ended task. If the client has forgotten its function, the number may have
    /// another meaning by now. The function is then defined under an unused one, for this task alone.
    private func write(_ lineage: Lineage, at time: Instant, of client: ClientPeer, _ writer: CommitWriter) {
        guard let submission = lineage.submission else { preconditionFailure("a client has submitted it") }
        func key(_ number: UInt32) -> FunctionKey? {
            client.functions[number] ?? client.forgottenFunctions[number]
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
}

extension CommitWriter {
    convenience init(_ configuration: SchedulerConfiguration) {
        self.init(clockOrigin: configuration.clockOrigin, bytesMax: configuration.commitBytes)
    }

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
