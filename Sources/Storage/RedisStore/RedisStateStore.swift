// The store for several schedulers. This class is its face on the scheduler's thread. The work is done by an
// `Engine` on an event loop, and the two meet in a `Mailbox`. docs/reference/guarantees.md says what is
// promised.

package import Logging
internal import NIOCore
internal import NIOPosix
internal import Posix
package import StateStore
package import TaskModel

/// Keeps the state of a cluster in Redis, and elects its leader with a lease. If it is released without
/// `close`, it stops as if its process had died.
package final class RedisStateStore: CommitStore {
    /// A thread of its own, so that no other traffic delays a renewal. It lasts as long as the process.
    private static let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    package let durability = Durability.redis
    package var lease: Interval? { settings.lease }
    package var isLeasedToOther: Bool { mailbox?.isLeasedToOther ?? false }
    package var pollDescriptor: Int32? { mailbox?.descriptor }

    private let settings: RedisSettings
    private let loop: any EventLoop
    private let engine: NIOLoopBoundBox<Engine?>
    private var mailbox: Mailbox?
    /// Why there is no mailbox, until that has been told.
    private var failure: String?
    private var isClosed = false

    /// Starts to connect. `logger` gets what the scheduler cannot log: that it hangs.
    package init(_ settings: RedisSettings, logger: Logger) {
        self.settings = settings
        loop = Self.group.next()
        engine = .makeEmptyBox(valueType: Engine.self, eventLoop: loop)
        do {
            let mailbox = try Mailbox()
            self.mailbox = mailbox
            start(with: mailbox, logger: logger)
        } catch {
            failure = "the store for Redis cannot start: \(error)"
        }
    }

    deinit { loop.execute { [engine] in engine.value.take()?.stop() } }

    private func start(with mailbox: Mailbox, logger: Logger) {
        loop.execute { [settings, engine, loop] in
            do {
                let tls = try Connection.tlsContext(for: settings)
                engine.value = Engine(settings, tls: tls, mailbox: mailbox, loop: loop, logger: logger)
                engine.value?.follow()
            } catch {
                let source = settings.caFile ?? "the system"
                let text = "the certificates of \(source) cannot be read; give ca= a PEM file (\(error))"
                mailbox.post([.failed(text)])
            }
        }
    }

    package func next(now: Instant) -> StateEvent? {
        guard !isClosed else { return nil }
        guard let mailbox else { return failure.take().map(StateEvent.failed) }
        let event = mailbox.next(now: now)
        // The engine may not know yet, and has to start reading.
        if case .deposed = event { wakeEngine() }
        return event
    }

    package func append(_ commit: [UInt8]) {
        precondition(!commit.isEmpty, "a commit is not empty")
        if mailbox?.append(commit) == true { wakeEngine() }
    }

    package var wantsSnapshot: Bool { mailbox?.wantsSnapshot(after: settings.snapshotAfterBytes) == true }

    package var storedBytes: Int? { mailbox?.storedBytes }

    package func replace(with snapshot: [[UInt8]]) {
        if mailbox?.replace(with: snapshot) == true { wakeEngine() }
    }

    package func note(_ audience: Audience) { mailbox?.note(audience) }

    package func close() {
        guard !isClosed else { return }
        isClosed = true
        let done = loop.makePromise(of: Void.self)
        loop.execute { [engine] in
            if let engine = engine.value { engine.close(done) } else { done.succeed() }
        }
        // The promise never fails, and the engine's timeouts bound the wait.
        try? done.futureResult.wait()
    }

    private func wakeEngine() { loop.execute { [engine] in engine.value?.write() } }
}
