import Dispatch
package import Logging
import TaskModel

extension Limits {
    /// A failure that keeps happening is logged again after this time, so that a rotated log still has it.
    fileprivate static let failureLogInterval = Duration.seconds(600)
    /// The most causes that are logged within that time. A program has few places that can fail.
    fileprivate static let loggedFailuresMax = 256
}

/// Logs each cause of failure once for the client of a server.
///
/// A web framework turns the error of a handler into an empty response, and by default does not log it. The
/// client cannot know whether a handler catches an error, so it logs all but repetitions.
final class FailureLog: Sendable {
    /// Stands for all further causes while `loggedFailuresMax` are known.
    private static let overflowKey = ""
    private static let intervalMinutes = Limits.failureLogInterval.components.seconds / 60

    /// A slow logger must delay neither the client's loop nor a request.
    private let queue: DispatchQueue
    private let logger = ClientMutex<Logger?>(nil)
    /// When each cause was last logged.
    private let causes = ClientMutex<[String: ContinuousClock.Instant]>([:])

    init(queue: DispatchQueue) { self.queue = queue }

    /// Nothing is logged before this is called.
    func begin(in logger: Logger) { self.logger.withLock { $0 = logger } }

    /// Notes the failure of a task or a call. Its level is a warning, because a handler may expect it.
    func note(_ error: @autoclosure () -> (any Error)?) {
        guard let logger = logger.withLock({ $0 }), let error = error() as? IsthmusError else { return }
        write(error, "a call has failed", level: .warning, to: logger)
    }

    /// Notes that something which the server needs could not be made.
    func note(_ error: any Error, ofStart event: String) {
        guard let logger = logger.withLock({ $0 }) else { return }
        write(error, event, level: .error, to: logger)
    }

    private func write(_ error: any Error, _ event: String, level: Logger.Level, to logger: Logger) {
        guard let key = Self.key(of: error), admit(key) else { return }
        let text = "\(event) (a cause is logged at most every \(Self.intervalMinutes) minutes): \(error)"
        queue.async { logger.log(level: level, "\(text)", source: "Isthmus") }
    }

    /// Returns whether the cause is due to be logged.
    func admit(_ key: String) -> Bool {
        let now = ContinuousClock.now
        return causes.withLock { causes in
            if causes[key] == nil, causes.count >= Limits.loggedFailuresMax {
                causes = causes.filter { now - $0.value < Limits.failureLogInterval }
            }
            let isOverflow = causes[key] == nil && causes.count >= Limits.loggedFailuresMax
            let counted = isOverflow ? Self.overflowKey : key
            if let loggedAt = causes[counted], now - loggedAt < Limits.failureLogInterval { return false }
            causes[counted] = now
            return true
        }
    }

    /// What failures with one cause have in common; nil for an end that the program has asked for.
    ///
    /// The message of an exception is no part of it, because that often quotes the input of a request.
    private static func key(of error: any Error) -> String? {
        guard let error = error as? IsthmusError else {
            return error is CancellationError ? nil : "\(type(of: error)) \(error)"
        }
        switch error {
        case .cancelled, .closed: return nil
        case .dependencyFailed(_, let cause): return key(of: cause)
        case .python(let exception):
            let frames = exception.traceback.split(separator: "\n").filter { $0.hasPrefix("  File ") }
            let place: String = frames.isEmpty ? exception.task.function : frames.joined(separator: "\n")
            return "\(exception.type) \(place)"
        case .swift(let failure): return "\(failure.type) \(failure.task.function)"
        default: return "\(error.code.rawValue) \(error.taskFailure?.function ?? error.description)"
        }
    }
}

extension Client {
    /// From now on, each cause of a failed call is logged once. The client's own logger takes precedence.
    package func logFailures(in logger: Logger) {
        lease.session.forwarder.failures.begin(in: settings.logger ?? logger)
    }

    /// Logs that something could not be made, unless the same cause has just been logged for a call.
    package func log(_ error: any Error, ofStart event: String) {
        lease.session.forwarder.failures.note(error, ofStart: event)
    }
}
