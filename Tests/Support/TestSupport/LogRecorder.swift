package import Logging
import Synchronization

/// Collects what is logged.
package final class LogRecorder: Sendable {
    private struct Handler: LogHandler {
        let recorder: LogRecorder
        var logLevel: Logger.Level
        var metadata: Logger.Metadata = [:]

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) {
            recorder.recorded.withLock { $0.append(event) }
            recorder.next.withLock { $0.take() }?()
        }
    }

    private let level: Logger.Level
    private let recorded = Mutex<[LogEvent]>([])
    private let next = Mutex<(@Sendable () -> Void)?>(nil)

    package init(from level: Logger.Level = .warning) { self.level = level }

    package var logger: Logger {
        Logger(label: "test") { _ in Handler(recorder: self, logLevel: self.level) }
    }
    package var events: [LogEvent] { recorded.withLock { $0 } }
    package var all: [String] { events.map(\.message.description) }

    /// Runs `body` after the next message, on the thread that logs it.
    package func onNext(_ body: @escaping @Sendable () -> Void) { next.withLock { $0 = body } }
}
