import Dispatch
import Logging
import Posix
import Synchronization
import TaskModel
import Wire

/// Prints the output of tasks in the order in which they ended. Each line is prefixed with the name of its
/// task. Their log records go to the client's logger.
///
/// Printing has a queue of its own, because the reader of the terminal may be slow and the client's loop
/// must never wait for it.
final class OutputForwarder: Sendable {
    private struct Text: Sendable {
        let stream: StandardStream
        let bytes: [UInt8]
    }

    private let queue = DispatchQueue(label: "isthmus-output")
    private let state = Mutex((bytes: 0, dropped: 0))
    private let prints: Bool
    private let logger: Logger?

    /// Nil if the client wants neither.
    init?(_ settings: ClientSettings) {
        guard settings.forwardOutput || settings.logger != nil else { return nil }
        prints = settings.forwardOutput
        logger = settings.logger
    }

    /// Prints the output of an outcome, if it has any.
    func arrived(_ outcome: ReceivedOutcome, of entry: TaskEntry) {
        let texts = (prints ? outcome.parts : []).compactMap { part -> Text? in
            switch part.kind {
            case .standardOutput: Text(stream: .output, bytes: part.bytes.array)
            case .standardError: Text(stream: .error, bytes: part.bytes.array)
            case .value, .traceback, .exceptionSummary, .log: nil
            }
        }
        // The outcome of a task whose dependency has failed may repeat the parts of that one.
        let isLogged = logger != nil && outcome.head.reason != .dependencyFailed
        let log = isLogged ? outcome.parts.first { $0.kind == .log }?.bytes.array ?? [] : []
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
        let name = entry.options.name ?? entry.function.shortName
        queue.async { [self, attempt = outcome.head.attempt] in
            if let logger {
                let task: Logger.Metadata = [
                    "task": "\(attempt.task)", "attempt": "\(attempt.number)", "function": "\(name)",
                ]
                for record in PythonLogRecord.all(in: log) { record.write(to: logger, about: task) }
            }
            show(texts, name, bytes)
        }
    }

    private func show(_ texts: [Text], _ name: String, _ bytes: Int) {
        // The program's own output came first, so it must be printed first.
        if !texts.isEmpty { BufferedOutput.flush() }
        for text in texts {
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
