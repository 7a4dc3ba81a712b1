import Posix
import SessionTransport
import TaskModel
import Wire
import WorkerCore

/// One process of an executor, with the worker's end of its socket, its captured output and its journal.
/// Used by the worker's loop only.
final class ExecutorProcess {
    let index: ExecutorIndex
    let kind: ExecutorKind
    /// For messages.
    let command: String
    /// A number that distinguishes the events of this process from late ones of earlier processes of the
    /// same executor.
    let generation: UInt32
    let child: any ExecutorChild
    var input: ExecutorInput
    var output = ExecutorOutput()
    /// What the poller waits for on the socket. The pool keeps it up to date.
    var interest: Poller.Readiness = .readable
    /// Whether reading has ended, because the executor closed its socket or violated the protocol.
    var isClosed = false
    /// How the process ended; nil while it is running.
    var status: ExitStatus?
    /// When the process must have ended after it closed its socket.
    var closeDeadline = Instant.distantFuture
    /// What the executor reported when it became ready; empty before.
    var fields: [Field] = []
    /// The bytes of spare segments that it was last allowed to keep.
    var spareLimit = 0
    /// If so, the end of its journal is reserved for a call that it has not announced.
    var takesDirectCalls = false
    /// Whether the worker has warned that it drops the metrics of this process.
    var hasLostMetrics = false
    /// See `LoadingAttempts.swift`.
    var unloaded: Set<LoadingAttempts.Function> = []
    /// Why the executor cannot run tasks, as reported by itself.
    var failure: String?
    /// Whether it was told to end because the next attempt needs another process.
    var isRetired = false
    /// Whether it is finalising Python; see `OrderlyEnd.swift`.
    var isEnding = false
    /// Whether it was retired, and may first wait for the tasks that it has submitted.
    var isReplaced = false
    /// Whether its actor was killed, or was ended while calls were running.
    var isHurried = false
    /// When it gives up its slot, if it is still ending then.
    var detachAt = Instant.distantFuture
    /// Whether the core takes it for dead, so that `index` belongs to another process.
    var isDetached = false
    /// What was still running when its time to end was over, as reported by itself.
    var cutOff: String?
    /// Why the worker killed it. This becomes part of the error of the running task.
    var killed: String?
    /// Whether it has ended by a SIGKILL that came neither from its worker nor from its own runtime.
    private(set) var isKilledFromOutside = false
    /// The debuggers that hold it up, by their numbers.
    var debuggers: [UInt64: DebugMessage] = [:]
    let startedAt: Instant
    let environment: EnvironmentID

    init(
        _ index: ExecutorIndex, _ kind: ExecutorKind, in environment: EnvironmentID, generation: UInt32,
        _ child: any ExecutorChild, knownAs command: String, now: Instant
    ) {
        (self.index, self.kind, self.environment, self.command) = (index, kind, environment, command)
        (self.generation, startedAt) = (generation, now)
        self.child = child
        input = ExecutorInput(isSimulated: !(child is SystemChild))
    }

    var processID: Int32 { child.id }

    /// It is sent at the end of the turn.
    func write(_ type: RecordType, flags: UInt8 = 0, _ body: (inout ByteWriter) -> Void = { _ in }) {
        guard !isClosed else { return }
        let start = output.tail.beginRecord(type, flags: flags)
        body(&output.tail)
        output.tail.endRecord(start)
    }

    func write(_ message: DebugMessage) { write(.serviceMessage, message.encoded.encode) }

    /// Where Python was when a signal ended the process. It has written that behind the journal.
    var stackAtCrash: String? {
        guard case .signal? = status else { return nil }
        let bytes = child.readJournal(at: Limits.executorJournalBytes, count: Limits.stackDumpBytesMax)
        return StackText.format(dump: String(decoding: bytes, as: UTF8.self)).map { $0 + "\n" }
    }

    func kill(because reason: String) {
        killed = killed ?? reason
        child.kill()
    }

    /// The results that the executor had not sent when it died, and the direct call that it was running.
    func unwrittenResults() -> [UInt8] {
        let bytes = child.readJournal(at: 0, count: Limits.executorJournalBytes)
        guard bytes.count > Self.journalHeader else { return [] }
        let count = bytes[..<4].reversed().reduce(0) { $0 << 8 | Int($1) }
        guard count <= bytes.count - Self.journalHeader else { return [] }
        let end = bytes.suffix(takesDirectCalls ? Limits.directJournalBytes : 0)
        return Array(bytes[Self.journalHeader..<(Self.journalHeader + count)])
            + end.dropFirst().prefix(Int(end.first ?? 0))
    }

    private static let journalHeader = 64

    /// What the executor is doing, or was doing when it died (docs/internals/wire-protocol.md, "The
    /// executor's socket").
    var activity: ExecutorActivity {
        switch journalNumber(8..<12) {
        case 1: .nothing
        case 3: .initializer
        default: .attempt
        }
    }

    /// Whether the executor ended itself because it could no longer use its socket.
    private var hasLostSocket: Bool { journalNumber(12..<16) == 1 }

    /// Explains an end that the worker did not cause and that the exit status does not explain.
    func explainEnd() {
        guard killed == nil, status == .signal(9) else { return }
        isKilledFromOutside = !hasLostSocket
        guard failure == nil else { return }
        killed =
            hasLostSocket
            ? "it could not reach its worker any more: a task had closed or replaced its descriptor 3"
            : "it was killed by signal 9 (SIGKILL, Killed), and not by its worker: the system does that when "
                + "memory runs out"
    }

    /// The last task that it has begun.
    var lastTask: TaskID {
        let numbers = journalNumbers([24..<32, 32..<40])
        return TaskID(session: SessionID(numbers[0]), sequence: numbers[1])
    }

    /// The session that `activity` refers to.
    var initializing: SessionID { SessionID(journalNumber(16..<24)) }

    private func journalNumber(_ bytes: Range<Int>) -> UInt64 { journalNumbers([bytes])[0] }

    private func journalNumbers(_ places: [Range<Int>]) -> [UInt64] {
        let header = child.readJournal(at: 0, count: Self.journalHeader)
        guard header.count == Self.journalHeader else { return places.map { _ in 0 } }
        return places.map { header[$0].reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) } }
    }

    /// Nil between attempts, and while another task runs inside the attempt.
    var outputMark: OutputMark? {
        let numbers = journalNumbers([24..<32, 32..<40, 40..<44, 44..<46, 46..<48, 48..<55, 56..<63])
        guard numbers[2] != 0, numbers[3] == 0 else { return nil }
        let task = TaskID(session: SessionID(numbers[0]), sequence: numbers[1])
        return OutputMark(
            attempt: AttemptID(task: task, number: UInt32(numbers[2])), sections: numbers[4],
            starts: [.standardOutput: Int(numbers[5]), .standardError: Int(numbers[6])])
    }

    /// The last bytes that the process wrote after its last finished attempt.
    func outputTail(bytesMax: Int) -> (standardOutput: [UInt8], standardError: [UInt8]) {
        let starts = journalNumbers([48..<55, 56..<63])
        return (
            child.outputTail(.standardOutput, from: Int(starts[0]), bytesMax: bytesMax),
            child.outputTail(.standardError, from: Int(starts[1]), bytesMax: bytesMax)
        )
    }

    /// The last lines of standard error, or else of standard output, for an error message.
    func lastOutput() -> String {
        let last = outputTail(bytesMax: Limits.outputTailBytesMax)
        let errors = lastLines(in: String(decoding: last.standardError, as: UTF8.self))
        return errors.isEmpty ? lastLines(in: String(decoding: last.standardOutput, as: UTF8.self)) : errors
    }

    var residentBytes: UInt64 { child.residentBytes(ofTree: false) }

    var residentBytesOfTree: UInt64 { child.residentBytes(ofTree: true) }
}
