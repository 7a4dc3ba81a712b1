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

package final class Job {
    /// The arguments of a call that describe a job.
    package static let argumentNames = ["kind", "digest", "options", "function", "code"]
    package static let titleOfEnqueued = "jobs"
    /// Added to the stored kind of a job with code, so that a release that would drop the code refuses it.
    private static let hasCode: Int64 = 0x80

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
    /// The arguments of the setup with the files and the environment of the client that has defined it.
    package private(set) var code: EncodedValue?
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
        code = try arguments.flag("code") == true ? values.popLast() : nil
        guard let number = try arguments.number("kind", in: 0...255),
            let kind = ExecutorKind(rawValue: UInt8(number)),
            let digest = try arguments.bytes("digest"), digest.count == FunctionDefinition.digestBytes,
            (1...2).contains(values.count)
        else { throw ServiceFailure(.invalid, "a job needs a kind, a digest of 16 bytes and a definition") }
        // The caller's id is random, and the odd factor keeps the jobs of one caller apart.
        session = SessionID(call.id.session.rawValue &+ call.id.request &* 0x9e37_79b9_7f4a_7c15)
        (self.title, self.kind, self.digest) = (title, kind, digest)
        function = String((try arguments.text("function") ?? "").prefix(Limits.serviceNameBytesMax))
        (python, cloudpickle) = (call.caller.python, call.caller.cloudpickle)
        options = try arguments.bytes("options") ?? [0, 0, 0, 0]
        (definition, self.arguments) = (values[0], values.dropFirst().first)
        if let problem = host.problem(self) { throw ServiceFailure(.invalid, problem) }
        if code != nil, !host.hasRoom(for: bytes) {
            // The workers may have the code, so the job is not refused for it.
            code = nil
            host.warn(
                "code of \(title)", "\(title) runs without its shipped code: \(host.lackOfRoom.message)")
        }
        try host.checkRoom(for: bytes)
    }

    /// Reads what `append(to:)` has written. Its values must be the last ones of the change.
    package init(reading reader: inout ChangeReader) throws(WireError) {
        session = try reader.session()
        let form = try reader.number()
        guard let kind = ExecutorKind(rawValue: UInt8(truncatingIfNeeded: form & ~Self.hasCode)) else {
            throw WireError("a job of an unknown kind; use a newer release")
        }
        self.kind = kind
        (nextSequence, isRetired) = (try reader.unsigned(), try reader.number() != 0)
        (title, function) = (try reader.text(), try reader.text())
        (python, cloudpickle) = (try reader.text(), try reader.text())
        (digest, options) = (try reader.value().bytes, try reader.value().bytes)
        definition = try reader.value()
        code = form & Self.hasCode == 0 ? nil : try reader.value()
        arguments = reader.values.isEmpty ? nil : try reader.value()
    }

    /// Describes the job without its runs.
    package func append(to change: inout Change) {
        let form = Int64(kind.rawValue) | (code == nil ? 0 : Self.hasCode)
        change.numbers += [session.number, form, Int64(bitPattern: nextSequence), isRetired ? 1 : 0]
        change.texts += [title, function, python, cloudpickle]
        change.values += [EncodedValue(.raw, digest), EncodedValue(.raw, options), definition]
        if let code { change.values.append(code) }
        if let arguments { change.values.append(arguments) }
    }

    package var bytes: Int {
        let optional = (arguments?.bytes.count ?? 0) + (code?.bytes.count ?? 0)
        return Limits.serviceRowBytes + definition.bytes.count + options.count + optional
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
        var change = Change("", "")
        append(to: &change)
        change.values[1] = EncodedValue(.raw, options)
        // Definitions with one session could open equal ones.
        change.numbers[0] = options.reduce(session.number) { $0 &* 31 &+ Int64($1) }
        var reader = ChangeReader(change)
        // This cannot fail: `append` has written every field, and reading does not parse the options.
        guard let copy = try? Job(reading: &reader) else { preconditionFailure("a job cannot read itself") }
        return copy
    }

    /// A job that was just made from a call, for tasks with any arguments and with this code.
    package func shared(with code: EncodedValue?) -> Job {
        arguments = nil
        self.code = code
        return self
    }

    fileprivate func beginRun(_ sequence: UInt64, for subject: Int64) {
        runs[sequence] = subject
        nextSequence = max(nextSequence, sequence &+ 1)
    }
}
