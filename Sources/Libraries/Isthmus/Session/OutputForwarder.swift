import Dispatch
import Logging
import Posix
import TaskModel
import Wire

/// Prints the output of tasks in the order in which they ended. Each line is prefixed with the name of its
/// task if `labelsOutput` says so, unless an interpreter or a driver has written it. Their log records go to
/// the client's logger.
///
/// Printing has a queue of its own, because the reader of the terminal may be slow and the client's loop
/// must never wait for it.
final class OutputForwarder: Sendable {
    private struct Text: Sendable {
        let stream: StandardStream
        let bytes: [UInt8]

        init(_ stream: StandardStream, _ bytes: [UInt8], after shown: Int) {
            // One that is too long has lost its beginning, and has a note in its place.
            let skipped = bytes.count > Limits.pythonOutputBytesMax ? 0 : shown
            (self.stream, self.bytes) = (stream, Array(bytes.dropFirst(skipped)))
        }
    }

    /// The detail of an outcome begins with this if a Python executor wants the client to log it.
    private static let warningPrefix = "warning: "

    private let queue = DispatchQueue(label: "isthmus-output")
    private let state = ClientMutex((bytes: 0, dropped: 0))
    private let prints: Bool
    private let labelsLines: Bool
    let printsInterpreters: Bool
    private let logger: Logger?

    /// How much of both streams of running calls of interpreters is printed already.
    private let live = ClientMutex<[TaskID: [Int]]>([:])

    private let drivers = DriverOutput()
    let failures: FailureLog

    init(_ settings: ClientSettings) {
        prints = settings.forwardOutput
        labelsLines = settings.labelsOutput
        printsInterpreters = settings.forwardsInterpreters
        logger = settings.logger
        failures = FailureLog(queue: queue)
    }

    /// Prints the output of an outcome, if it has any.
    func arrived(_ outcome: ReceivedOutcome, of entry: TaskEntry) {
        let isPlain = printsInterpreters && entry.options.isOfInterpreter
        let mayHaveNotices = entry.options.isOfInterpreter || entry.options.placement.drives != nil
        if !prints, !isPlain, mayHaveNotices { showNotices(of: outcome) }
        if outcome.head.status != .value { failures.note(outcome.error(of: entry)) }
        showWarning(of: outcome)
        guard prints || isPlain || logger != nil else { return }
        if follows(entry), !show(drivers.rest(outcome, of: entry.id)) { state.withLock { $0.dropped += 1 } }
        let shown = isPlain ? live.withLock { $0.removeValue(forKey: entry.id) } : nil
        if outcome.parts.count == 1, outcome.parts[0].kind == .value { return }
        let isRepeated = follows(entry) || isPlain && outcome.head.reason == .dependencyFailed
        let texts = ((prints || isPlain) && !isRepeated ? outcome.parts : []).compactMap { part -> Text? in
            switch part.kind {
            case .standardOutput: Text(.output, part.bytes.array, after: shown?[0] ?? 0)
            case .standardError: Text(.error, part.bytes.array, after: shown?[1] ?? 0)
            case .value, .traceback, .exceptionSummary, .log: nil
            }
        }
        // The outcome of a task whose dependency has failed may repeat the parts of that one.
        let isLogged = logger != nil && outcome.head.reason != .dependencyFailed
        let log = isLogged ? outcome.parts.first { $0.kind == .log }?.bytes.array ?? [] : []
        let attempt = outcome.head.attempt
        enqueue(
            texts, log: log, entry.options.name ?? entry.function.shortName, isLabelled: !isPlain,
            about: ["task": "\(attempt.task)", "attempt": "\(attempt.number)"])
    }

    private func enqueue(
        _ texts: [Text], log: [UInt8], _ name: String, isLabelled: Bool = true, about task: Logger.Metadata
    ) {
        let bytes = texts.reduce(log.count) { $0 + $1.bytes.count }
        guard bytes > 0 else { return }
        let hasRoom = state.withLock { state in
            guard state.bytes <= Limits.forwardedBytesMax else {
                state.dropped += 1
                return false
            }
            state.bytes += bytes
            return true
        }
        guard hasRoom else { return }
        queue.async { [self] in
            if let logger {
                let task = task.merging(["function": "\(name)"]) { $1 }
                for record in PythonLogRecord.all(in: log) { record.write(to: logger, about: task) }
            }
            show(texts, isLabelled ? name : nil, bytes)
        }
    }

    /// Logs what the executor of an outcome wants its reader to know, once for each text.
    func showWarning(of outcome: ReceivedOutcome) {
        guard outcome.detail.hasPrefix(Self.warningPrefix), failures.admit(outcome.detail) else { return }
        warn(String(outcome.detail.dropFirst(Self.warningPrefix.count)))
    }

    /// Shows the warnings of Isthmus in output that is not printed, such as that the files of a driver have
    /// stayed on its machine.
    private func showNotices(of outcome: ReceivedOutcome) {
        guard outcome.head.reason != .dependencyFailed,
            let errors = outcome.parts.first(where: { $0.kind == .standardError })
        else { return }
        for line in errors.bytes.array.split(separator: UInt8(ascii: "\n"))
        where line.starts(with: "isthmus: this driver ".utf8) {
            warn(String(decoding: line, as: UTF8.self))
        }
    }

    private func warn(_ text: String) {
        queue.async { [logger] in
            if let logger { logger.warning("\(text)") } else { StandardStream.error.write(text + "\n") }
        }
    }

    func started(_ entry: TaskEntry, in session: ClientSession) {
        if follows(entry) { drivers.follow(entry, in: session) }
    }

    private func follows(_ entry: TaskEntry) -> Bool {
        prints && entry.options.placement.drives != nil && entry.options.role == nil
    }

    /// Prints or logs that of a job or a nested task. The message has its name, a zero byte, and the text.
    func arrived(_ message: ServiceMessage) {
        let name = message.bytes.prefix { $0 != 0 }
        let rest = Array(message.bytes.dropFirst(name.count + 1))
        let text = Text(message.service == "stderr" ? .error : .output, rest, after: 0)
        let isLog = message.service == "log"
        enqueue(
            isLog ? [] : [text], log: isLog ? rest : [], String(decoding: name, as: UTF8.self), about: [:])
    }

    /// Prints output of a driver. Returns false if too much is waiting for the terminal.
    func show(_ pieces: [OutputPiece]) -> Bool {
        let texts = pieces.map { Text($0.kind == .standardError ? .error : .output, $0.bytes, after: 0) }
        let bytes = texts.reduce(0) { $0 + $1.bytes.count }
        guard bytes > 0, state.withLock({ $0.bytes }) <= Limits.forwardedBytesMax else { return bytes == 0 }
        state.withLock { $0.bytes += bytes }
        queue.async { self.show(texts, nil, bytes) }
        return true
    }

    func offsets(of task: TaskID) -> [Int] { live.withLock { $0[task] } ?? [0, 0] }

    /// Prints what a running call of an interpreter has written after `offsets`.
    func arrived(live streams: [[UInt8]], of task: TaskID) {
        let bytes = streams.reduce(0) { $0 + $1.count }
        guard streams.count == 2, bytes > 0, state.withLock({ $0.bytes }) <= Limits.forwardedBytesMax else {
            return
        }
        state.withLock { $0.bytes += bytes }
        let ends = zip(offsets(of: task), streams).map { $0 + $1.count }
        live.withLock { $0[task] = ends }
        queue.async { self.show(zip([.output, .error], streams).map { Text($0, $1, after: 0) }, nil, bytes) }
    }

    /// Waits until all that has arrived is printed, or the Swift task is cancelled.
    nonisolated(nonsending) func printed() async {
        guard state.withLock({ $0.bytes > 0 }) else { return }
        let done = Promise<Void>()
        queue.async { done.resolve(.success(())) }
        await done.wait()
    }

    private func show(_ texts: [Text], _ name: String?, _ bytes: Int) {
        // The program's own output came first, so it must be printed first.
        if !texts.isEmpty { BufferedOutput.flush() }
        for text in texts {
            guard let name, labelsLines else {
                text.stream.write(text.bytes)
                continue
            }
            let lines = String(decoding: text.bytes, as: UTF8.self).split(
                separator: "\n", omittingEmptySubsequences: false)
            let whole = lines.last == "" ? lines.dropLast() : lines[...]
            let shown = name.unicodeScalars.map {
                $0.properties.generalCategory == .control ? $0.escaped(asASCII: true) : String($0)
            }.joined()
            text.stream.write(whole.map { "[\(shown)] \($0)\n" }.joined())
        }
        let dropped = state.withLock { state in
            defer { state.dropped = 0 }
            state.bytes -= bytes
            return state.dropped
        }
        guard dropped > 0 else { return }
        let loss = "the output of \(dropped) tasks came faster than it could be shown; see RemoteTask.output"
        if let logger { logger.warning("\(loss)") } else { StandardStream.error.write("[isthmus] \(loss)\n") }
    }

    /// Waits until pending output is printed, for a bounded time.
    func close() {
        let done = DispatchSemaphore(value: 0)
        queue.async { done.signal() }
        _ = done.wait(timeout: .now() + .nanoseconds(Int(Limits.closeTimeout.nanoseconds)))
    }
}
