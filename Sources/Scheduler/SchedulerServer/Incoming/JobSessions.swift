// The tasks of a job belong to a session without a link, for which the scheduler writes the records that a
// client would send. So they are admitted, stored, restored and listed like all other tasks.

import Logging
import SchedulerCore
import Services
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

extension ClientPeer {
    /// No key has such a name, so no client can pass for a job or take over its session.
    static let keyNameOfJobs = "\njob"

    /// Only their values are kept. Those of queues and schedules are dropped.
    var hasEnqueuedJobs: Bool { isJob && about.name == Job.titleOfEnqueued }

    /// What the core has to know of a job's session before it gets its tasks.
    var ruleOfJobs: Event? {
        hasEnqueuedJobs ? .repeatsForbidden(handle) : isJob ? .doubtsIgnored(handle) : nil
    }
}

extension Job {
    /// Why its options are refused; nil if they are not.
    var problem: String? {
        do throws(WireError) {
            let fields = try optionFields()
            if case .failure(let refusal) = OptionTable.read(fields) { return refusal.message }
            return nil
        } catch {
            return "the options are malformed: \(error)"
        }
    }
}

/// The function that gives an executor the code of a job. Clients send the same one for their own code.
private enum CodeSetup {
    static let number: UInt32 = 2
    static let digest = Array("isthmus:set_up/1".utf8)
    private static let path = Array(CodeSetupName.importPath.utf8)
    /// A neutral text with a length of 8 bits.
    static let definition: [UInt8] = [0xd9, UInt8(path.count)] + path
}

final class JobSessions: Part {
    let tables: Tables
    private let hosting: ServiceHosting
    private let sessions: Sessions
    private let clientRecords: ClientRecords

    /// What this leader has defined in a session.
    private struct Defined {
        struct Key: Hashable {
            let kind: ExecutorKind
            let digest: [UInt8]
            let options: [UInt8]
        }

        /// Beyond this they are forgotten, because each job may have a name of its own.
        static let countMax = 256

        /// A function and its options have the same number.
        var numbers: [Key: UInt32] = [:]
        var last: UInt32 = 0
    }

    /// The number of the initializer's function. Jobs have the number 1, and those above this one.
    private static let initializerNumber = CodeSetup.number + 1

    private var defined: [SessionID: Defined] = [:]
    /// Until all workers are back, the core takes each task that one of them brings for begun. So these are
    /// cancelled once more after that.
    private var doubtfulCancellations: [TaskID] = []

    init(_ tables: Tables, hosting: ServiceHosting, sessions: Sessions, clientRecords: ClientRecords) {
        self.tables = tables
        self.hosting = hosting
        self.sessions = sessions
        self.clientRecords = clientRecords
    }

    private func run(_ job: Job, as id: TaskID, arguments: EncodedValue, isStored: Bool = true) {
        let client = session(id.session, of: job, isDurable: isStored && state.isDurable)
        let sequence = id.sequence
        if let task = core.task(id) { return reportIfEnded(task) }
        let watermark = core.snapshot(of: client.handle)?.watermark ?? 0
        guard sequence > watermark else {
            return hosting.services.taskEnded(id, .notRun("the scheduler before this one has refused a task"))
        }
        // Refused submissions are not stored.
        if sequence > watermark + 1 { absorb(.sequencesSkipped(client.handle, upTo: sequence - 1)) }
        do throws(WireError) {
            let number = try define(job, client)
            // Only a step has arguments that would not fit into a frame.
            let isLarge = arguments.bytes.count > Limits.serviceValueBytesMax
            try take(.submit, from: client, attaching: isLarge ? [arguments.bytes] : []) {
                $0.submissionHead(
                    sequence: sequence, function: number, options: number, kind: job.kind, parent: nil,
                    dependencies: [])
                if isLarge { return $0.payloadHeader(arguments.codec, .attached, count: 0) }
                $0.inlinePayload(arguments.codec, arguments.bytes)
            }
        } catch {
            return hosting.services.taskEnded(id, .failed("it cannot be submitted: \(error)"))
        }
        if let task = core.task(id) { return hosting.tellPast(of: task) }
        // The reasons are those of the moment, such as a lack of workers or memory.
        hosting.services.taskEnded(id, .notRun(client.refused[sequence]?.message ?? "a task was refused"))
    }

    private func reportIfEnded(_ task: TaskHandle) {
        if core.snapshot(of: task)?.phase == .settled { hosting.reportEnd(of: task) }
    }

    private func closeJob(_ session: SessionID) {
        defined[session] = nil
        if let client = client(session), client.isJob { sessions.close(client) }
    }

    /// The last leader may have stored the end of a run or a job, and not what follows from it.
    func dropLeftovers(besides jobs: [Job]) {
        let known = Dictionary(jobs.map { ($0.session, $0) }) { first, _ in first }
        for client in peers.allClients() where client.isJob {
            let job = known[client.about.session]
            let all = core.tasks(of: client.handle).map { tasks[$0].id }
            let unwanted = all.filter {
                job?.runs[$0.sequence] == nil && hosting.host.follower(of: $0) == nil
            }
            guard job != nil || unwanted.count < all.count else {
                closeJob(client.about.session)
                continue
            }
            for task in unwanted { absorb(.released(client.handle, first: task.sequence, count: 1)) }
        }
    }

    private func session(_ id: SessionID, of job: Job, isDurable: Bool) -> ClientPeer {
        if let client = client(id) { return client }
        let versions = [("python", job.python), ("cloudpickle", job.cloudpickle)].filter { !$0.1.isEmpty }
        let hello = Hello(
            role: .client, session: id,
            fields: ([("name", job.title)] + versions).map { Field($0, .string($1)) },
            keyName: ClientPeer.keyNameOfJobs)
        let handle = tables.openSession(id)
        let client = ClientPeer(hello, handle, nil, OutgoingLink(), isDurable: isDurable, now: now)
        if let rule = client.ruleOfJobs { absorb(rule) }
        observer?.accepted(id, client.link)
        peers.insert(client)
        return client
    }

    /// Returns the number of the job's function and options. A restored session that gets further tasks has
    /// one job. It may have the definitions or not, and repeating them has no effect.
    private func define(_ job: Job, _ client: ClientPeer) throws(WireError) -> UInt32 {
        let key = Defined.Key(kind: job.kind, digest: job.digest, options: job.options)
        if let number = defined[client.about.session]?.numbers[key] { return number }
        var known = defined[client.about.session] ?? Defined()
        if known.numbers.count >= Defined.countMax {
            for number in exchange(&known.numbers, with: [:]).values.sorted() {
                try take(.forgetFunction, from: client) { $0.uint32(number) }
                try take(.forgetOptions, from: client) { $0.uint32(number) }
            }
        }
        let number = known.last == 0 ? 1 : max(known.last, Self.initializerNumber) + 1
        try take(.defineFunction, from: client) {
            $0.functionHead(function: number, kind: job.kind, digest: job.digest)
            $0.inlinePayload(job.definition.codec, job.definition.bytes)
        }
        try take(.defineOptions, from: client) {
            $0.uint32(number)
            $0.raw(job.options)
        }
        if known.last == 0, let reference = job.code {
            guard let code = try? hosting.host.setup(of: reference) else {
                throw WireError("the stored state lacks its code")
            }
            // A restored session may have it under a former name, and a second definition would be refused.
            if client.defined.functions[CodeSetup.number] == nil {
                try take(.defineFunction, from: client) {
                    $0.functionHead(function: CodeSetup.number, kind: .python, digest: CodeSetup.digest)
                    $0.inlinePayload(.neutral, CodeSetup.definition)
                }
            }
            let isLarge = code.bytes.count > Limits.inlineCodeBytesMax
            try take(.setup, from: client, attaching: isLarge ? [code.bytes] : []) {
                $0.uint32(CodeSetup.number)
                $0.uint32(0)
                if isLarge { return $0.payloadHeader(code.codec, .attached, count: 0) }
                $0.inlinePayload(code.codec, code.bytes)
            }
        }
        if known.last == 0, let initializer = job.initializer { try setUp(initializer, in: client) }
        known.numbers[key] = number
        known.last = number
        defined[client.about.session] = known
        return number
    }

    private func setUp(_ initializer: JobInitializer, in client: ClientPeer) throws(WireError) {
        let number = Self.initializerNumber
        try take(.defineFunction, from: client) {
            $0.functionHead(function: number, kind: initializer.kind, digest: initializer.digest)
            $0.inlinePayload(initializer.definition.codec, initializer.definition.bytes)
        }
        try take(.setup, from: client) {
            $0.uint32(number)
            $0.uint32(0)
            $0.inlinePayload(initializer.arguments.codec, initializer.arguments.bytes)
        }
    }

    private func take(
        _ type: RecordType, from client: ClientPeer, attaching attachments: [[UInt8]] = [],
        body: (inout ByteWriter) -> Void
    ) throws(WireError) {
        var writer = ByteWriter()
        let start = writer.beginRecord(type, flags: 0)
        body(&writer)
        writer.endRecord(start, attachments: attachments.count)
        let parts = attachments.map { MessagePart(Message(sharing: $0)) }
        let frame = StoredRecord((writer.take(), parts), .ofNoPeer).frame
        try frame.withBytes(of: 0) { (bytes: RawSpan) throws(WireError) in
            var reader = ByteReader(bytes)
            try clientRecords.take(try reader.record(attachmentsBefore: 0), bytes, of: frame, from: client)
        }
    }

    /// Does what the services ask for, as far as their entries are stored.
    func performEffects() {
        hosting.follow()
        if !doubtfulCancellations.isEmpty, !hosting.host.awaitsWorkers {
            for task in exchange(&doubtfulCancellations, with: []) { perform(.cancel(task, .unlessBegun)) }
        }
        while let effect = hosting.host.nextEffect() { perform(effect) }
    }

    private func perform(_ effect: ServiceEffect) {
        switch effect {
        case .reply(let reply, let caller):
            hosting.reply(reply, to: caller)
        case .run(let job, let task, let arguments): run(job, as: task, arguments: arguments)
        case .runUnstored(let job, let task, let arguments):
            run(job, as: task, arguments: arguments, isStored: false)
        case .follow(let id):
            if let task = core.task(id) { reportIfEnded(task) } else { hosting.services.taskIsMissing(id) }
        case .splitShare(let id, let count):
            if let session = core.session(id) { absorb(.shareSplit(session, among: UInt32(count))) }
        case .release(let task):
            if let session = core.session(task.session) {
                absorb(.released(session, first: task.sequence, count: 1))
            }
        case .cancel(let id, let scope):
            if scope == .unlessBegun, hosting.host.awaitsWorkers { doubtfulCancellations.append(id) }
            if let task = core.task(id) { absorb(.cancelRequested(task, scope)) }
        case .closeJob(let session): closeJob(session)
        case .message(let message, let session):
            hosting.send(message, toWorker: session)
        case .warn(let text): logger.warning("\(text)")
        }
    }
}
