package import Logging
import ObjectStore
import Posix
import ServiceLifecycle
import SessionTransport
package import StateStore
import Synchronization
import TaskModel
package import ZeroMQ

/// Runs a scheduler as a service. The thread of its loop binds the addresses, and serves them until the end
/// of a graceful shutdown.
package final class SchedulerService: Service {
    /// For the control API. Requests wait until the loop runs.
    package let control: SchedulerControl

    private let configuration: SchedulerConfiguration
    private let openStore: @Sendable () throws -> any CommitStore
    private let context: Context
    private let logger: Logger
    private let mailbox: Mailbox<ControlRequest>
    private let signal = StopSignal()
    private let bound = Promise<[String]>()

    /// - Parameters:
    ///   - context: shared with peers that connect over `inproc`.
    ///   - openStore: makes the store of the state, on the thread of the loop.
    package init(
        configuration: SchedulerConfiguration, context: Context, logger: Logger,
        openStore: @escaping @Sendable () throws -> any CommitStore = { MemoryStore() }
    ) {
        self.openStore = openStore
        self.configuration = configuration
        self.context = context
        self.logger = logger
        do {
            mailbox = try Mailbox(capacity: Limits.controlRequestsMax)
        } catch {
            preconditionFailure("\(error)")
        }
        control = SchedulerControl(mailbox: mailbox)
    }

    /// Waits until all addresses are bound and a journal is read, and returns the addresses. A tcp port 0 is
    /// replaced by the port that the system chose. `run()` must be called as well, because it binds them.
    /// - Throws: `TransportError` if an address, a directory or a key file cannot be used.
    package func listening() async throws -> [String] { try await bound.value() }

    /// Serves until a graceful shutdown or a cancellation. A graceful shutdown waits up to
    /// `SchedulerConfiguration.stopTimeout` for accepted tasks, if there are workers to finish them. A
    /// cancellation stops the service immediately.
    package func run() async throws {
        try await withTaskCancellationHandler {
            try await withGracefulShutdownHandler {
                try await runLoop()
            } onGracefulShutdown: {
                self.stop(atOnce: false)
            }
        } onCancel: {
            stop(atOnce: true)
        }
        logger.info("scheduler has stopped")
    }

    private func stop(atOnce: Bool) {
        if atOnce { signal.stopAtOnce() } else { signal.stopGracefully() }
        wake()
    }

    private func wake() {
        // If the mailbox is full, the loop has been woken already. If it is closed, the loop has ended.
        _ = try? mailbox.post(ControlRequest(answer: { _ in }, abandon: {}))
    }

    private func runLoop() async throws {
        let ended = Promise<Void>()
        let thread = try OSThread(name: "scheduler") { [self] in
            do {
                defer { ControlDesk.close(mailbox) }
                try serve()
                ended.fulfill(.success(()))
            } catch {
                bound.fulfill(.failure(error))
                ended.fulfill(.failure(error))
            }
        }
        let result: Result<Void, any Error>
        do {
            result = .success(try await ended.value())
        } catch {
            result = .failure(error)
        }
        thread.join()
        try result.get()
    }

    /// Runs one scheduler after the other on the same store and addresses, until one is stopped.
    private func serve() throws {
        var store = try openStore()
        defer { store.close() }
        let settings = try acceptorConfiguration(leaderLease: store.lease)
        let acceptor = try Acceptor(settings, context: context)
        let watching = settings.keyWatch?.follow(logger: logger) { self.wake() }
        defer { watching?.cancel() }
        try acceptor.watch(mailbox.pollDescriptor, bit: SchedulerLoop.mailboxBit)
        if let descriptor = store.pollDescriptor {
            try acceptor.watch(descriptor, bit: SchedulerLoop.stateBit)
        }
        let addresses = acceptor.addresses.map(\.description)
        logger.info(
            "scheduler listens",
            metadata: [
                "name": "\(configuration.name)", "addresses": "\(addresses.joined(separator: " "))",
                "durability": "\(store.durability.rawValue)",
            ])
        var trouble: String?
        var lastUnusable: Int?
        repeat {
            var configuration = configuration
            let now = MonotonicClock.now
            configuration.clockOrigin = Interval(
                nanoseconds: WallClock.sinceUnixEpoch.nanoseconds - now.nanoseconds)
            configuration.wallClock = { WallClock.sinceUnixEpoch }
            configuration.storePatience = Limits.storePatience
            var loop = SchedulerLoop(
                configuration: configuration, acceptor: acceptor, mailbox: mailbox, signal: signal,
                logger: logger, store: store, trouble: trouble, now: now)
            loop.use(try objectStore())
            try loop.run { bound.fulfill(.success(addresses)) }
            if let failure = loop.failure {
                // A standby keeps the base requirements of all leaders that it has followed, so its tables
                // may be full when those of the leader are not. The last snapshot has only those in use.
                guard store.lease != nil, let commit = loop.unusableCommit,
                    commit != lastUnusable
                else { throw TransportError(failure) }
                lastUnusable = commit
                logger.warning("the state is read again from its snapshot", metadata: ["why": "\(failure)"])
                store = try reopen(store, watchedBy: acceptor)
            }
            trouble = loop.failure == nil ? loop.trouble : nil
        } while !signal.isRaised
        // For a scheduler that was stopped while it read its journal.
        bound.fulfill(.failure(CancellationError()))
    }

    private func reopen(_ old: any CommitStore, watchedBy acceptor: Acceptor) throws -> any CommitStore {
        if let descriptor = old.pollDescriptor { try acceptor.unwatch(descriptor) }
        old.close()
        let store = try openStore()
        if let descriptor = store.pollDescriptor {
            try acceptor.watch(descriptor, bit: SchedulerLoop.stateBit)
        }
        return store
    }

    /// Workers and clients reach its chunk port on the host of the first tcp address.
    private func objectStore() throws(TransportError) -> LocalStore {
        let store = try LocalStore(configuration.objects, cachesCopies: false)
        store.isOfScheduler = true
        for case .tcp(let host, _)? in configuration.addresses.map({ try? Address($0) }) {
            try store.listenAtChunkPort(host: host)
            break
        }
        if let address = store.chunkAddress {
            logger.info("serving chunks", metadata: ["address": "\(address)"])
        } else if store.hasNamedChunkPort {
            logger.warning("the scheduler opens no --chunk-port without --listen tcp://HOST:PORT")
        }
        return store
    }

    private func acceptorConfiguration(leaderLease: Interval?) throws(TransportError) -> AcceptorConfiguration
    {
        var keys: SchedulerKeys?
        if let folder = configuration.keysDirectory { keys = try SchedulerKeys(readingFolder: folder) }
        var addresses: [Address] = []
        for text in configuration.addresses {
            let address = try Address(text)
            if case .tcp = address, keys == nil {
                throw TransportError(
                    "\(text) needs keys: make them with `isthmus keys --directory DIR` and pass --keys DIR")
            }
            addresses.append(address)
        }
        var acceptor = AcceptorConfiguration(addresses: addresses, keys: keys, epoch: Epoch(0))
        if configuration.watchesKeys, let keys {
            acceptor.keyWatch = AllowListWatch(keys)
        }
        acceptor.leavesSockets = configuration.leavesSocket
        acceptor.sessionsMax = Limits.sessionsMax + Limits.workersMax
        acceptor.clientLease = configuration.clientLease
        acceptor.clientLeaseMax = max(configuration.clientLease, configuration.clientLeaseMax)
        acceptor.workerLease = configuration.workerLease
        acceptor.outageMax = configuration.outageMax
        acceptor.heartbeat = configuration.heartbeat
        if let leaderLease {
            // Peers look for another leader after a lease of silence.
            acceptor.heartbeat = min(acceptor.heartbeat, Interval(nanoseconds: leaderLease.nanoseconds / 4))
        }
        return acceptor
    }
}

/// A result that is set once. Any number of callers can await it, before or after that.
final class Promise<Value: Sendable>: Sendable {
    private enum State {
        case pending([CheckedContinuation<Value, any Error>])
        case fulfilled(Result<Value, any Error>)
    }

    private let state = Mutex(State.pending([]))

    /// Only the first call has an effect.
    func fulfill(_ result: Result<Value, any Error>) {
        let listeners = state.withLock { state in
            guard case .pending(let listeners) = state else {
                return [CheckedContinuation<Value, any Error>]()
            }
            state = .fulfilled(result)
            return listeners
        }
        for listener in listeners { listener.resume(with: result) }
    }

    func value() async throws -> Value {
        try await withCheckedThrowingContinuation { continuation in
            let known = state.withLock { state -> Result<Value, any Error>? in
                switch state {
                case .pending(let listeners):
                    state = .pending(listeners + [continuation])
                    return nil
                case .fulfilled(let result):
                    return result
                }
            }
            if let known { continuation.resume(with: known) }
        }
    }
}
