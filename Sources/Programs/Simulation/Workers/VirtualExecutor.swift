import ObjectStore
import Posix
import SessionTransport
import TaskModel
import Wire
import WorkerCore
import WorkerServer
import ZeroMQ

/// One process of an executor, which speaks the executors' protocol with a production worker. Its socket
/// preserves the order in both directions, and what it wrote arrives before its end is known.
/// `VirtualRuns.swift` has how it runs attempts.
final class VirtualExecutor: ExecutorChild {
    enum Phase { case starting, ready, dead }

    /// What waits for the attempts before it.
    enum Request {
        case definition(ReceivedRecord)
        case run(Attempt)

        var attempt: Attempt? { if case .run(let attempt) = self { attempt } else { nil } }
    }

    /// The failed starts of an executor since its last successful one.
    struct Failures {
        var count = 0
        /// When the worker learnt of the last one.
        var at = Instant.origin
        var hasHung = false
    }

    unowned let worker: WorkerNode
    let index: ExecutorIndex
    let kind: ExecutorKind
    let seats: Int
    private(set) var phase = Phase.starting
    private(set) var failures: Failures
    var queue: [Request] = []
    var runs: [Run] = []
    var known = KnownToExecutor()
    var direct = DirectState()
    /// All attempts that the worker has sent, and those that have neither ended nor been returned.
    private(set) var written: [AttemptID: (seat: Int, session: SessionID)] = [:]
    var unanswered: Set<AttemptID> = []
    var additionalSlots = AdditionalSlots()
    /// The latest values that are small enough to be passed on.
    var recent: [(attempt: AttemptID, value: StoredValue)] = []
    /// The values that wait for the rest of their bundle. They outlive the process, in its journal.
    var gathered: [AttemptEnd] = []
    /// What its first attempt has bound it to.
    var binding: (devices: UInt64, owner: ExecutorOwner?)?
    var lastTask = TaskID(session: SessionID(0), sequence: 0)
    /// The attempt about which the worker asks.
    var probed: AttemptID?

    /// The session whose initializer has crashed the process, or hangs in it.
    var initializing: SessionID?
    /// Whether it starts nothing more, and whether it will say so when it runs nothing.
    var isHung = false
    var isUnfit = false
    private(set) var isBroken = false
    private(set) var exceedsMemory = false
    private(set) var pausedUntil = Instant.origin
    /// Whether the worker knows why the process has ended, or believes so.
    var isCauseKnown = false
    /// Whether the worker has asked it to end.
    var isRetired = false
    /// The seats that ran something when the process died. They were not about to start the next attempt.
    private(set) var diedRunning: Set<Int> = []
    /// Whether this process or the one before it was ready and ran nothing when it died.
    private(set) var diedIdle: Bool

    private var wasReady = false
    private var hasEnded = false
    private var input: ArraySlice<[ReceivedRecord]> = []
    private var output: [(bytes: [UInt8], attachments: [MessagePart])] = []
    private var lastRequest = Instant.origin
    private var lastMessage = Instant.origin
    /// Only encodes records.
    private let encoder = OutgoingLink()

    var world: World { worker.world }
    var name: String { "executor \(worker.index).\(index.int)" }
    var isBusy: Bool { !runs.isEmpty }
    var hasOutput: Bool { !output.isEmpty }

    /// Whether it is ready, or has ended and is not needed.
    var isFit: Bool {
        phase == .ready ? pausedUntil <= world.now && unanswered.isEmpty : wasReady && hasEnded
    }

    /// Describes what the process keeps when all clients have left; nil if it keeps nothing.
    var leftovers: String? {
        guard phase == .ready, !isHung else { return nil }
        if binding?.owner != nil { return "\(name) outlives its owner" }
        return known.isEmpty ? nil : "\(name) still keeps definitions"
    }

    // MARK: Start and end

    init(
        _ index: ExecutorIndex, _ kind: ExecutorKind, of worker: WorkerNode,
        replacing previous: VirtualExecutor?
    ) {
        self.index = index
        self.kind = kind
        self.worker = worker
        seats = worker.offer.kinds[kind]?.capacity ?? 0
        failures = previous?.failures ?? Failures()
        diedIdle = previous?.diedIdle ?? false
        judgeStart()
        let delay = world.draw(world.setting.executorStart)
        let isSick = world.now < worker.sickUntil && world.faults.has(.sickWorker)
        if isSick || world.faultOccurs(.executorStartFailure) {
            if !isSick, world.setting.mayHangAtStart, world.random.happens(200) { return }
            end(after: delay)
        } else {
            world.plan(after: delay * worker.slowness) { [self] in becomeReady() }
        }
    }

    private func becomeReady() {
        guard phase == .starting else { return }
        (phase, wasReady, failures) = (.ready, true, Failures())
        let fields = [
            Field("wire", .unsigned(UInt64(ProtocolVersion.current))),
            Field("python", .string("3.11")), Field("functions", .string(ClientFunction.name)),
        ]
        send(.ready, within: .zero) { $0.writer.list(fields) }
    }

    /// Checks that the worker waits after a failed start, for longer each time, but not longer than
    /// necessary.
    private func judgeStart() {
        guard failures.count > 0 else { return }
        let doubled = Limits.executorRestartDelayMin * (1 << Int64(min(failures.count - 1, 20)))
        let delay = min(doubled, Limits.executorRestartDelayMax)
        world.expect(
            world.now - failures.at >= delay.atLeast,
            "an executor is started at once after \(failures.count) starts that failed")
        world.expect(
            worker.turnBefore <= failures.at + delay.atMost + .milliseconds(1),
            "an executor is started only long after a start that failed")
    }

    func kill() {
        if !wasReady { failures.hasHung = true }
        die()
    }

    func die() {
        guard phase != .dead else { return }
        if direct.unannounced != nil { world.count(actor: .directCallCrashed) }
        // The worker finds these in the journal.
        announce()
        sendGathered()
        diedIdle = runs.isEmpty && phase == .ready
        diedRunning = Set(runs.map(\.seat))
        for run in runs {
            world.note("\(name) dies with \(run.id)")
            run.tell(.executorDied(ranOthers: runs.count > 1))
        }
        for attempt in unanswered where !diedRunning.contains(written[attempt]?.seat ?? 0) {
            worker.tell(.neverBegins(attempt))
        }
        let delays: [Interval] = [.milliseconds(20), .milliseconds(300), .seconds(8)]
        end(after: world.faultOccurs(.slowDeath) ? world.random.element(of: delays) : .microseconds(200))
    }

    private func end(after delay: Interval) {
        (phase, runs, queue, recent) = (.dead, [], [], [])
        arrive(after: delay) { $0.hasEnded = true }
    }

    /// The process ends together with its worker.
    func vanish() {
        for run in runs { run.tell(.workerEnded) }
        _ = direct.unannounced.take()?.answer(.mayHaveBegun)
        (phase, runs, queue, recent) = (.dead, [], [], [])
    }

    func reap() -> ExitStatus? {
        guard hasEnded else { return nil }
        if !wasReady { (failures.count, failures.at) = (failures.count + 1, world.now) }
        return .code(1)
    }

    // MARK: Faults

    /// Pauses the process. It can still be killed.
    func pause(for time: Interval) {
        let (begin, end) = (max(world.now, pausedUntil), world.now + time)
        guard end > begin else { return }
        for run in runs { run.pausedTime = run.pausedTime + (end - begin) }
        pausedUntil = end
    }

    /// The process makes no more progress, until its worker measures it and kills it.
    func exceedMemory() {
        exceedsMemory = true
        pause(for: ClusterSetting.never)
    }

    func breakProtocol() {
        guard pausedUntil <= world.now else { return }
        isBroken = true
        send(.shutdown) { _ in }
        pause(for: ClusterSetting.never)
    }

    /// Ends a hang, because a worker cannot notice that an idle executor hangs.
    func recover() {
        guard phase == .ready else { return }
        (isHung, initializing) = (false, nil)
        proceed()
    }

    // MARK: To the worker

    func send(
        _ type: RecordType, flags: UInt8 = 0, within time: Interval = .microseconds(40),
        _ body: (OutgoingLink) -> Void
    ) {
        sendGathered()
        encoder.beginRecord(type, flags: flags)
        body(encoder)
        encoder.endRecord()
        arrive(after: world.upTo(time)) { [record = encoder.lastRecord] in $0.output.append(record) }
    }

    func sendGathered() { for end in exchange(&gathered, with: []) { send(.workerFinished, end.write) } }

    private func arrive(after delay: Interval, _ change: @escaping (VirtualExecutor) -> Void) {
        lastMessage = max(lastMessage, world.now + delay)
        world.plan(at: lastMessage) { [self] in
            change(self)
            worker.wake()
        }
    }

    func read(into input: inout ExecutorInput) -> Transferred {
        let records = exchange(&output, with: [])
        for record in records { input.append(record.bytes, record.attachments) }
        return records.isEmpty ? .wouldBlock : .bytes(records.reduce(0) { $0 + $1.bytes.count })
    }

    /// Only the header; see "The executor's socket" in docs/internals/wire-protocol.md.
    func readJournal(at position: Int, count: Int) -> [UInt8] {
        let seat = probed.flatMap { written[$0]?.seat }
        let isActive =
            phase == .dead ? !diedRunning.isEmpty && initializing == nil : runs.contains { $0.seat == seat }
        let activity: UInt64 = isActive ? 2 : initializing == nil ? 1 : 3
        return [
            0, activity, initializing?.rawValue ?? 0, lastTask.session.rawValue, lastTask.sequence, 0, 0, 0,
        ].flatMap(\.bytes)
    }

    // MARK: From the worker

    /// The worker writes this attempt in its present turn.
    func expect(_ attempt: AttemptID, in seat: Int, assignedIn session: SessionID) {
        world.note("\(worker.name) sends \(attempt) to \(name)")
        world.expect(seat < seats, "\(name) has no seat \(seat)", attempt.task)
        written[attempt] = (seat, session)
        unanswered.insert(attempt)
        additionalSlots.returned.remove(attempt)
        if phase == .dead, !diedRunning.contains(seat) { worker.tell(.neverBegins(attempt)) }
    }

    func flush(_ output: inout ExecutorOutput) -> Bool {
        let parts = output.takeParts()
        world.attempt { input.append(try Self.records(in: parts)) }
        lastRequest = max(lastRequest, world.now + world.draw(.microseconds(5)...world.setting.socketDelay))
        world.plan(at: lastRequest, readSocket)
        return true
    }

    private func readSocket() {
        guard phase != .dead else { return }
        guard pausedUntil <= world.now else { return world.plan(at: pausedUntil, readSocket) }
        for record in input.popFirst() ?? [] where phase != .dead { world.attempt { try take(record) } }
    }

    /// Each record is followed by the length and the bytes of each of its attachments.
    private static func records(in all: [MessagePart]) throws -> [ReceivedRecord] {
        var parts = all[...]
        var (bytes, records) = (ArraySlice<UInt8>(), [ReceivedRecord]())
        func take(_ count: Int) -> [UInt8] {
            if bytes.isEmpty, count > 0 { bytes = parts.removeFirst().message.bytes[...] }
            defer { bytes.removeFirst(count) }
            return Array(bytes.prefix(count))
        }
        while !bytes.isEmpty || !parts.isEmpty {
            let header = take(Record.headerBytes)
            let record = header + take(Int(header.number(at: 4, bytes: 4)))
            let attachments = (0..<header.number(at: 2, bytes: 2)).map { _ in
                let count = Int(take(8).number(at: 0))
                return bytes.isEmpty && count > 0
                    ? parts.removeFirst() : MessagePart(Message(copying: take(count)))
            }
            records.append(try ReceivedRecord(record, attachments))
        }
        return records
    }

    // MARK: What only a real process has

    var id: Int32 { 0 }
    var descriptors: (socket: Int32, end: Int32) { (-1, -1) }
    func residentBytes(ofTree: Bool) -> UInt64 { ofTree && exceedsMemory ? .max : 0 }
    func showOutputIfAsked() {}
    func output(_ kind: OutcomePart, from position: Int) -> (position: Int, bytes: [UInt8]) { (position, []) }
    func outputTail(_ kind: OutcomePart, from start: Int, bytesMax: Int) -> [UInt8] { [] }
}
