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
        }
    }

    private let level: Logger.Level
    private let recorded = Mutex<[LogEvent]>([])

    package init(from level: Logger.Level = .warning) { self.level = level }

    package var logger: Logger {
        Logger(label: "test") { _ in Handler(recorder: self, logLevel: self.level) }
    }
    package var events: [LogEvent] { recorded.withLock { $0 } }
    package var all: [String] { events.map(\.message.description) }
}
