// A *job* lets a service run a function without a client. Its tasks belong to a session of its own.
//
// The service first records a *run*: a sequence number, and what the task is for. The host submits the task
// when that is stored. A new leader asks for all runs again, and the number shows whether the task exists.

package import TaskModel
package import Wire

/// How a task of a job has ended.
package enum TaskEnd: Hashable, Sendable {
    case succeeded
    case failed(String)
    /// It was cancelled before it had begun.
    case cancelled(String)
    /// It was not started, and may work later: no worker can run it now.
    case notRun(String)
}

/// The initializer of the client that has defined a job. It also runs before the tasks of the job.
package struct JobInitializer: Hashable {
    package let kind: ExecutorKind
    package let digest: [UInt8]
    package let definition: EncodedValue
    package let arguments: EncodedValue

    /// Takes the last two payloads of a call. Nil if the call has no initializer.
    fileprivate init?(_ given: Arguments, taking values: inout [EncodedValue]) throws(ServiceFailure) {
        guard let number = try given.number("initializer_kind", in: 0...255) else { return nil }
        guard let kind = ExecutorKind(rawValue: UInt8(number)),
            let digest = try given.bytes("initializer_digest"),
            digest.count == FunctionDefinition.digestBytes,
            let arguments = values.popLast(), let definition = values.popLast()
        else {
            throw ServiceFailure(
                .invalid, "an initializer needs a kind, a digest of 16 bytes, a definition and arguments")
        }
        self.kind = kind
        self.digest = digest
        self.definition = definition
        self.arguments = arguments
    }

    fileprivate init(reading reader: inout ChangeReader) throws(WireError) {
        let head = try reader.value().bytes
        guard let kind = head.first.flatMap({ ExecutorKind(rawValue: $0) }) else {
            throw WireError("an initializer of an unknown kind; use a newer release")
        }
        self.kind = kind
        digest = Array(head.dropFirst())
        definition = try reader.value()
        arguments = try reader.value()
    }

    fileprivate var storedValues: [EncodedValue] {
        [EncodedValue(.raw, [kind.rawValue] + digest), definition, arguments]
    }
}

package final class Job {
    /// The arguments of a call that describe a job.
    package static let argumentNames = [
        "kind", "digest", "options", "function", "code", "initializer_kind", "initializer_digest",
    ]
    package static let titleOfEnqueued = "jobs"
    /// Added to the stored kind of a job with code, so that a release that would drop the code refuses it.
    private static let hasCode: Int64 = 0x80
    /// The same for a job with an initializer.
    private static let hasInitializer: Int64 = 0x40

    package let session: SessionID
    /// The name of its session, such as "queue jobs", and that of its function.
    package let title: String
    package let function: String
    package let kind: ExecutorKind
    /// Empty if a Swift client has defined it.
    package let python: String
    package let cloudpickle: String
    package let definition: EncodedValue
    package let digest: [UInt8]
    /// As in `define options`, after the number.
    package let options: [UInt8]
    /// The arguments, if they are the same for all tasks.
    package private(set) var arguments: EncodedValue?
    /// The arguments of the setup with the files and the environment of the client that has defined it,
    /// or their name in `StoredCode`.
    package private(set) var code: EncodedValue?
    package private(set) var initializer: JobInitializer?
    /// How many of its tasks share an executor.
    package private(set) lazy var concurrency = Int(
        clamping: max((try? optionFields())?["concurrency"]?.unsigned ?? 1, 1))
    package fileprivate(set) var nextSequence: UInt64 = 1
    /// What each unfinished task is for, such as the id of a message or the time of a tick.
    package fileprivate(set) var runs: [UInt64: Int64] = [:]
    /// Whether it only waits for the end of its runs.
    package fileprivate(set) var isRetired = false

    /// The job that a call describes.
    package init(_ call: Call, _ arguments: Arguments, title: String, _ host: ServiceHost)
        throws(ServiceFailure)
    {
        var values = call.values
        initializer = try JobInitializer(arguments, taking: &values)
        code = try arguments.flag("code") == true ? values.popLast() : nil
        guard let number = try arguments.number("kind", in: 0...255),
            let kind = ExecutorKind(rawValue: UInt8(number)),
            let digest = try arguments.bytes("digest"), digest.count == FunctionDefinition.digestBytes,
            (1...2).contains(values.count)
        else { throw ServiceFailure(.invalid, "a job needs a kind, a digest of 16 bytes and a definition") }
        session = Self.session(definedBy: call)
        (self.title, self.kind, self.digest) = (title, kind, digest)
        function = String((try arguments.text("function") ?? "").prefix(Limits.serviceNameBytesMax))
        (python, cloudpickle) = (call.caller.python, call.caller.cloudpickle)
        options = try arguments.bytes("options") ?? [0, 0, 0, 0]
        (definition, self.arguments) = (values[0], values.dropFirst().first)
        if let code { _ = try host.setup(of: code) }
        if let problem = host.problem(self) { throw ServiceFailure(.invalid, problem) }
        try host.checkRoom(for: bytes)
    }

    /// The caller's id is random, and the odd factor keeps the jobs of one caller apart.
    fileprivate static func session(definedBy call: Call) -> SessionID {
        SessionID(call.id.session.rawValue &+ call.id.request &* 0x9e37_79b9_7f4a_7c15)
    }

    /// Whether an earlier call of the same caller has defined it.
    fileprivate func isOfCaller(_ call: Call) -> Bool {
        // This factor is the inverse of the one above, so the product is the number of that call.
        (session.rawValue &- call.id.session.rawValue) &* 0xf1de_83e1_9937_733d < call.id.request
    }

    /// Reads what `append(to:)` has written. Its values must be the last ones of the change.
    package init(reading reader: inout ChangeReader) throws(WireError) {
        session = try reader.session()
        let form = try reader.number()
        let flags = Self.hasCode | Self.hasInitializer
        guard let kind = ExecutorKind(rawValue: UInt8(truncatingIfNeeded: form & ~flags)) else {
            throw WireError("a job of an unknown kind; use a newer release")
        }
        self.kind = kind
        (nextSequence, isRetired) = (try reader.unsigned(), try reader.number() != 0)
        (title, function) = (try reader.text(), try reader.text())
        (python, cloudpickle) = (try reader.text(), try reader.text())
        (digest, options) = (try reader.value().bytes, try reader.value().bytes)
        definition = try reader.value()
        code = form & Self.hasCode == 0 ? nil : try reader.value()
        initializer = form & Self.hasInitializer == 0 ? nil : try JobInitializer(reading: &reader)
        arguments = reader.values.isEmpty ? nil : try reader.value()
    }

    /// Describes the job without its runs.
    package func append(to change: inout Change) {
        var form = Int64(kind.rawValue)
        if code != nil { form |= Self.hasCode }
        if initializer != nil { form |= Self.hasInitializer }
        change.numbers += [session.number, form, Int64(bitPattern: nextSequence), isRetired ? 1 : 0]
        change.texts += [title, function, python, cloudpickle]
        change.values += [EncodedValue(.raw, digest), EncodedValue(.raw, options), definition]
        if let code { change.values.append(code) }
        if let initializer { change.values += initializer.storedValues }
        if let arguments { change.values.append(arguments) }
    }

    package var bytes: Int {
        let optional = (arguments?.bytes.count ?? 0) + (code?.bytes.count ?? 0)
        let setup = initializer.map { $0.definition.bytes.count + $0.arguments.bytes.count } ?? 0
        return Limits.serviceRowBytes + definition.bytes.count + options.count + optional + setup
    }

    package func optionFields() throws(WireError) -> [Field] {
        try NeutralBuffer.array(options).withBytes { (bytes: RawSpan) throws(WireError) in
            var reader = ByteReader(bytes)
            let count = try reader.uint32("number of fields")
            return try reader.fields(count: count)
        }
    }

    /// Its runs, in the order in which their tasks have to be submitted.
    package var orderedRuns: [(sequence: UInt64, subject: Int64)] {
        runs.map { (sequence: $0.key, subject: $0.value) }.sorted { $0.sequence < $1.sequence }
    }
}

/// The jobs of a service. They are lasting state, so only `apply` changes them.
package struct JobTable {
    private var jobs: [SessionID: Job] = [:]
    /// Jobs that were removed, and whose sessions the host has not been told to close.
    private var ended: [SessionID] = []
    package private(set) var bytes = 0

    package init() {}

    package subscript(session: SessionID) -> Job? { jobs[session] }

    package var all: [Job] { jobs.values.sorted { $0.session.rawValue < $1.session.rawValue } }

    package func checkRoom() throws(ServiceFailure) {
        guard jobs.count >= Limits.jobsMax else { return }
        throw ServiceFailure(.limit, "there are \(Limits.jobsMax) of them, which is the limit; remove some")
    }

    package mutating func add(_ job: Job) {
        bytes += job.bytes - (jobs.updateValue(job, forKey: job.session)?.bytes ?? 0)
    }

    package func beginRun(_ sequence: UInt64, of job: Job, for subject: Int64) {
        job.beginRun(sequence, for: subject)
    }

    package mutating func endRun(_ sequence: UInt64, of job: Job) {
        job.runs[sequence] = nil
        removeIfDone(job)
    }

    /// The job gets no further runs, and is removed with its last one.
    package mutating func retire(_ job: Job) {
        job.isRetired = true
        removeIfDone(job)
    }

    /// Call it from `decide`.
    package mutating func closeEnded(_ host: ServiceHost) {
        if ended.isEmpty { return }
        for session in ended { host.hold(.closeJob(session)) }
        ended.removeAll()
    }

    private mutating func removeIfDone(_ job: Job) {
        guard job.isRetired, job.runs.isEmpty, jobs.removeValue(forKey: job.session) != nil else { return }
        bytes -= job.bytes
        ended.append(job.session)
    }
}

extension Job {
    /// The same function and code with the options of another job.
    package func copy(options: [UInt8]) -> Job {
        // Definitions with one session could open equal ones.
        copy(options: options, session: options.reduce(session.number) { $0 &* 31 &+ Int64($1) })
    }

    private func copy(options: [UInt8], session: Int64) -> Job {
        var change = Change("", "")
        append(to: &change)
        change.values[1] = EncodedValue(.raw, options)
        change.numbers[0] = session
        var reader = ChangeReader(change)
        // This cannot fail: `append` has written every field, and reading does not parse the options.
        guard let copy = try? Job(reading: &reader) else { preconditionFailure("a job cannot read itself") }
        return copy
    }

    /// A new job like this one, with the code that the call brings; nil if another client has defined this.
    package func withCode(of call: Call, _ host: ServiceHost) throws(ServiceFailure) -> Job? {
        _ = try call.arguments()
        guard call.values.count == 1 else { throw ServiceFailure(.invalid, "the code is one payload") }
        guard isOfCaller(call) else { return nil }
        _ = try host.setup(of: call.values[0])
        let job = copy(options: options, session: Self.session(definedBy: call).number)
        job.nextSequence = 1
        job.code = call.values[0]
        try host.checkRoom(for: job.bytes)
        return job
    }

    /// Whether its executors are prepared with the code or the initializer of a client.
    package var hasSetups: Bool { code != nil || initializer != nil }

    /// A job that was just made from a call, for tasks with any arguments and with the setups of `parent`.
    package func shared(withSetupsOf parent: Job?) -> Job {
        arguments = nil
        code = parent?.code
        initializer = parent?.initializer
        return self
    }

    fileprivate func beginRun(_ sequence: UInt64, for subject: Int64) {
        runs[sequence] = subject
        nextSequence = max(nextSequence, sequence &+ 1)
    }
}
