import Logging
import Synchronization
import TaskModel

/// Says once that jobs, schedules and served queues lack what the client's initializer sets up. That is no
/// error, because they may not need it.
final class InitializerWarning: Sendable {
    private let kind: ExecutorKind?
    private let logger: Logger
    private let hasWarned = Atomic(false)

    init(_ initializer: TaskInitializer?, logger: Logger) {
        kind = initializer?.function.kind
        self.logger = logger
    }

    func note(stored function: TaskFunction) {
        guard function.kind == kind, !hasWarned.exchange(true, ordering: .relaxed) else { return }
        logger.warning(
            """
            \(function.description) will run without this client's initializer: if it needs that, call it in \
            the function
            """)
    }
}
