internal import Posix
internal import Synchronization
package import TaskModel
package import Wire

/// An executor's end of the socket to its worker.
///
/// The thread that runs tasks, the *runner*, reads the socket itself while it is idle, and writes its
/// outcomes itself. So a short task needs no change of thread. If a task runs for longer than a moment, the
/// *watcher* thread takes over the socket: it sends pending data, receives new work, returns retracted
/// attempts, and forwards requests to stop the running one. The watcher needs no lock of the task's
/// language, so it also works while a task holds the GIL.
///
/// If the socket reaches its end, the worker is gone. The executor then kills itself and everything that it
/// started.
package final class ExecutorChannel: Sendable {
    struct State: ~Copyable {
        /// Nil while the runner is reading with it.
        var input: RecordInput? = RecordInput()
        var queue = WorkQueue()
        var running: Running?
        var hosting: Hosting?
        var direct: DirectCalls?
        var cpu = CpuMeter()
        /// The values that the runner passes on to following attempts.
        var recent = RecentValues()
        var mapped = MappedSegments()
        var onStop: (@Sendable (AttemptID, StopReason) -> Void)?
        var onDebugMessage: (@Sendable (DebugMessage) -> DebugMessage?)?
        var isOver = false
    }

    struct Running {
        let attempt: AttemptID
        let started: Instant
        var stop: StopReason?
        /// Unlike `stop`, this stays when the runner has taken the request.
        var wasStopped = false
        /// See `Assignment.concurrency`.
        var concurrency: UInt32 = 1
        var isActor = false
    }

    let socket: ExecutorSocket
    let captured: [CapturedStream]
    /// Concurrent guests may end at the same time, and only one may take the captured output.
    let cutting = Mutex(())
    let state = Mutex(State())
    /// Where stacks can be written so that the worker finds them, also after a crash.
    package let dumpDescriptor = Journal.descriptorForDumps()
    /// Both must be initialised before `output`, whose journal closes the descriptor.
    let activity = Activity()
    let output = Mutex(OutcomeOutput())
    let wake: EventFD
    /// Readable while `nextGuest` has news.
    let guestWake: EventFD
    /// When the runner began its current work, in nanoseconds; 0 while it is waiting.
    let busySince = Atomic<Int64>(0)
    /// Whether the watcher sleeps until it is signalled through `wake`.
    let watcherSleeps = Atomic<Bool>(false)
    /// Whether the watcher currently serves the socket.
    let tookOver = Atomic<Bool>(false)
    /// Whether the watcher has found that a task has closed or replaced the socket.
    let watcherLostSocket = Atomic<Bool>(false)
    /// Whether input does not wake the watcher. Only the runner uses it.
    let inputIsHidden = Atomic<Bool>(false)
    /// The session id of the worker, which outcomes contain.
    let worker = Atomic<UInt64>(0)
    /// See `StartedPrograms.end`.
    let olderProcess = Atomic<Int32>(0)
    /// Readable when the worker or a caller has sent something; -1 without direct calls.
    let directDescriptor = Atomic<Int32>(-1)
    /// Whether the runner was last woken by a caller.
    let hasDirectWork = Atomic<Bool>(false)
    private let detached = Atomic<Bool>(false)
    let whenAbandoned: @Sendable () -> Void

    /// Takes over the socket (descriptor 3 of an executor), and captures descriptors 1 and 2 if they are
    /// memory files. An executor without a worker kills itself; tests replace this with `whenAbandoned`.
    package init(
        socket: Int32 = 3, whenAbandoned: @escaping @Sendable () -> Void = { killOwnGroup() }
    ) throws(ExecutorError) {
        do {
            self.socket = try ExecutorSocket(socket)
            wake = try EventFD()
            guestWake = try EventFD()
        } catch {
            throw ExecutorError(
                "descriptor \(socket) is no socket to a worker, which starts executors: \(error)")
        }
        // The worker raises this with `spareLimit`.
        Self.limitSpareSegments(to: 0)
        self.whenAbandoned = whenAbandoned
        captured = [CapturedStream(1, .standardOutput), CapturedStream(2, .standardError)].compactMap { $0 }
        for stream in captured { stream.noteStart(in: activity) }
    }

    /// Waits for the worker's greeting and starts the watcher. Must be the first call, and called only once.
    package func greeting() throws(ExecutorError) -> Greeting {
        var input = state.withLock { $0.input.take() }
        do {
            while true {
                if let record = try input!.next() {
                    let greeting = try Greeting(decoding: record)
                    try state.withLock { state throws(any Error) in
                        state.input = input.take()
                        // The same read may have received work as well.
                        try absorb(&state)
                    }
                    worker.store(greeting.worker.rawValue, ordering: .relaxed)
                    busySince.store(MonotonicClock.now.nanoseconds, ordering: .relaxed)
                    _ = try OSThread(name: "watcher", stackBytes: 256 << 10) { self.watch() }
                    return greeting
                }
                if case .endOfFile = try input!.read(socket, waiting: true) {
                    throw ExecutorError("the worker closed the socket")
                }
            }
        } catch let error as ExecutorError {
            throw error
        } catch {
            throw ExecutorError("no greeting from the worker: \(error)")
        }
    }

    /// Reports that this executor can run tasks. `fields` are described in docs/internals/wire-protocol.md;
    /// `wire`, `release` and `pid` are added.
    package func ready(_ fields: [Field]) {
        let all = [
            Field("wire", .unsigned(UInt64(ProtocolVersion.current))), ProtocolVersion.releaseField,
            Field("pid", .unsigned(ownProcessID())),
        ]
        output.withLock {
            $0.record(.ready) { writer in
                writer.uint32(UInt32(all.count + fields.count))
                writer.uint32(0)
                writer.fields(all + fields)
            }
        }
        flush()
    }

    /// Sends a report of users' metrics. Any thread may call it.
    package func report(metrics: [UInt8]) {
        guard !detached.load(ordering: .relaxed) else { return }
        output.withLock { $0.report(Field("metrics", .bytes(metrics))) }
        flush()
    }

    /// The function is about to be called for the first time. Any thread may call it.
    package func report(loaded function: UInt64, of session: UInt64) {
        guard !detached.load(ordering: .relaxed) else { return }
        output.withLock {
            $0.report(Field("loaded", .unsigned(function)), Field("session", .unsigned(session)))
        }
        // A watcher that has not taken over yet sends it when it does, unless the outcome comes first.
        if tookOver.load(ordering: .relaxed) { flush() }
    }

    /// Any thread may call it.
    package func send(_ message: ServiceMessage) {
        exitIfDetached()
        output.withLock { $0.record(.serviceMessage, message.encode) }
        flush()
    }

    /// The handler may return a reply. It is called under the lock of this channel, so it must not wait.
    package func onDebugMessage(_ handler: @escaping @Sendable (DebugMessage) -> DebugMessage?) {
        state.withLock { $0.onDebugMessage = handler }
    }

    /// Reports why no task can run here. The caller must exit afterwards.
    package func fail(_ text: String) {
        output.withLock {
            $0.record(.failed) { writer in
                writer.uint32(UInt32(text.utf8.count))
                writer.uint32(0)
                writer.text(text)
            }
        }
        flush()
    }

    /// Sets the handler that stops the running attempt. It is called on the watcher's thread, repeatedly
    /// until `takeStop`, and must return immediately. Set it before the first `next`.
    package func onStop(_ handler: @escaping @Sendable (AttemptID, StopReason) -> Void) {
        state.withLock { $0.onStop = handler }
    }

    /// The current attempt, from `next` until it is finished.
    package var running: AttemptID? { state.withLock { $0.running?.attempt } }

    /// The request to stop the current attempt, if there is one. It is returned only once.
    package func takeStop() -> StopReason? { state.withLock { $0.running?.stop.take() ?? nil } }

    /// A section is the output of a task that runs inside the current attempt. It is removed from the files
    /// at its end, so the worker must not read them meanwhile.
    package func noteSection(begins: Bool) { activity.noteSection(begins: begins) }

    /// Must be called in the child process after a fork. The socket belongs to the parent, so any later call
    /// that would use it ends the child.
    package func detach() { detached.store(true, ordering: .relaxed) }

    func exitIfDetached() {
        if detached.load(ordering: .relaxed) { exitAtOnce(0) }
    }
}

extension Greeting {
    init(decoding record: ReceivedRecord) throws(ExecutorError) {
        guard record.type == .greeting else {
            throw ExecutorError("a record \(record.type) before the greeting")
        }
        let fields: [Field]
        do {
            var reader = unsafe ByteReader(record.body.span.bytes)
            let count = try reader.uint32("number of fields")
            try reader.skip(4, "zero")
            fields = try reader.fields(count: count)
        } catch {
            throw ExecutorError("the greeting cannot be read: \(error)")
        }
        let spoken = fields["wire"]?.unsigned ?? 0
        guard spoken == ProtocolVersion.current else {
            throw ExecutorError(
                ProtocolVersion.mismatch(
                    "the worker", speaks: spoken, release: fields["release"]?.string, own: "its executor"))
        }
        worker = SessionID(fields["worker"]?.unsigned ?? 0)
        bridge = fields["bridge"]?.string ?? ""
        memoryBytesMax = fields["memory_max"]?.unsigned ?? 0
    }
}
