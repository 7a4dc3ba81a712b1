import TaskModel
import WorkerCore

/// A child process of a worker. In each seat, it runs tasks one after the other, in the order in which it
/// receives them (`VirtualRuns.swift`). Its socket preserves the order in both directions, and what it wrote
/// arrives before the message about its end.
final class VirtualExecutor {
    enum Phase {
        case absent, starting, ready, dead
    }

    unowned let worker: WorkerNode
    let place: Int
    let kind: ExecutorKind
    private let workerGeneration: Int
    private var generation = 0
    private(set) var phase = Phase.absent
    /// What each seat is running.
    var seats: [VirtualRun?]
    /// The seats whose attempt has given up its slot. Attempts that follow it there run in the same
    /// additional slot.
    var aside: Set<Int> = []
    /// Since when these seats wait, and what has run there, including the attempt that waits.
    var asideRuns: [Int: (since: Instant, attempts: Set<AttemptID>)] = [:]
    /// Whether an additional slot has ended here, and the worker does not know it yet.
    var hasWaited = false
    /// How many attempts each seat was sent and has neither ended nor returned.
    private(set) var unanswered: [Int]
    var queue: [ExecutorRequest] = []
    var known = KnownToExecutor()
    /// What was written and not read yet, also to earlier processes in this place.
    private var inSocket: [(generation: Int, request: ExecutorRequest)] = []
    /// The session whose initializer has crashed the process, or hangs in it.
    var initializing: SessionID?
    /// The latest attempts whose values are small enough to be passed on.
    var recent: [AttemptID] = []
    /// Counts the beginnings and ends of runs.
    var runs: UInt64 = 0
    /// Whether it starts nothing more.
    var isHung = false
    /// Whether it will say so when it runs nothing.
    var isUnfit = false
    private(set) var pausedUntil = Instant.origin
    /// The gpus that the process found when it first used them.
    var devices: UInt64?
    /// Whom the process serves: nil before the first attempt, and an owner of nil for everyone.
    var owner: ExecutorOwner??
    /// Whether it ended because of one of several attempts, and nobody knows which.
    private(set) var leavesSuspects = false
    /// The seats that ran something when the process died. They were not about to start the next attempt.
    private var diedRunning: Set<Int> = []
    /// The attempts that were written to this process, with their seats.
    private(set) var written: [AttemptID: Int] = [:]
    /// Those that it has given back. They may run elsewhere now.
    private(set) var returned: Set<AttemptID> = []
    /// The number of failed starts since the last successful one, and when the worker was told about the
    /// last of them.
    private(set) var failedStarts = 0
    private var failedAt = Instant.origin
    private(set) var hasHungAtStart = false
    private var wasReady = false
    /// Whether the last process was ready and ran nothing when it died, and the last task that it had begun.
    private(set) var diedIdle = false
    var lastTask = TaskID(session: SessionID(0), sequence: 0)
    /// The values that wait for the rest of their batch. They outlive the process, in its journal.
    var gathered: [Report] = []
    private var lastRequest = Instant.origin
    private var lastMessage = Instant.origin
    var world: World { worker.world }

    init(worker: WorkerNode, place: Int, kind: ExecutorKind) {
        self.worker = worker
        self.kind = kind
        self.place = place
        workerGeneration = worker.generation
        seats = Array(repeating: nil, count: worker.offer.kinds[kind]?.capacity ?? 0)
        unanswered = Array(repeating: 0, count: seats.count)
    }

    var isFit: Bool {
        switch phase {
        case .absent, .ready: pausedUntil <= world.now && !queue.contains { $0.attempt != nil }
        case .starting, .dead: false
        }
    }
    /// Ends a hang, because a worker cannot notice that an idle executor hangs.
    func recover() {
        isHung = false
        if phase == .ready { initializing = nil }
        runNext()
    }
    var state: String { isHung ? "hung" : "\(phase)" }
    func isRunning(_ run: UInt64, of generation: Int) -> Bool {
        generation == self.generation && phase == .ready && seats.contains { $0?.number == run }
    }
    var isBusy: Bool { seats.contains { $0 != nil } }

    /// What it is doing in the seat of this attempt.
    func activity(at attempt: AttemptID) -> ExecutorActivity {
        if let seat = written[attempt], seats[seat] != nil { return .attempt }
        return isHung && initializing != nil ? .initializer : .nothing
    }

    var address: ExecutorAddress {
        ExecutorAddress(
            worker: worker.index, workerGeneration: workerGeneration, place: place, generation: generation)
    }

    // MARK: Start and end

    func start() {
        judgeStart()
        generation += 1
        written.removeAll()
        returned.removeAll()
        // The new process has a new socket.
        lastRequest = world.now
        phase = .starting
        wasReady = false
        isHung = false
        isUnfit = false
        aside.removeAll()
        hasWaited = false
        unanswered = Array(repeating: 0, count: seats.count)
        pausedUntil = .origin
        diedRunning.removeAll()
        runs = 0
        recent.removeAll()
        devices = nil
        owner = nil
        leavesSuspects = false
        known = KnownToExecutor()
        initializing = nil
        lastRequest = .origin
        // The worker first reads what the previous process wrote.
        var delay = world.random.interval(.milliseconds(5), .milliseconds(80))
        let isSick = world.now < worker.sickUntil && world.faults.has(.sickWorker)
        if isSick || world.faultOccurs(.executorStartFailure) {
            // This takes a minute, in which nothing else would happen.
            if !isSick, !world.setting.theme.isDense, world.random.happens(200) { return }
            phase = .dead
            send(.died, after: delay)
            return
        }
        delay = delay * world.slowness(of: worker.index)
        send(.ready, after: delay)
    }

    /// Checks that the worker waits after a failed start, for longer each time, but not longer than
    /// necessary.
    private func judgeStart() {
        guard failedStarts > 0 else { return }
        let doubled = Limits.executorRestartDelayMin * (1 << Int64(min(failedStarts - 1, 20)))
        let delay = min(doubled, Limits.executorRestartDelayMax)
        if world.now - failedAt < delay.atLeast {
            world.complain("an executor is started at once after \(failedStarts) starts that failed", nil)
        }
        // The worker's loop has had a turn since then, and has not started the executor.
        if worker.turnBefore > failedAt + delay.atMost + .milliseconds(1) {
            world.complain("an executor is started only long after a start that failed", nil)
        }
    }

    /// The worker was told that the process has ended.
    func endIsKnown() {
        failedAt = world.now
        // Unless the worker starts it again at once, it is not needed.
        if wasReady { phase = .absent } else { failedStarts += 1 }
    }

    /// The worker kills the process. What the process has not written yet is lost.
    func kill(_ cause: KillCause) {
        if !wasReady { hasHungAtStart = true }
        if phase != .dead, phase != .absent { die() }
        switch cause {
        case .memory, .broken: break
        // The worker knows the reason, or believes so if the process had just died by itself.
        case .stop, .start, .initializer, .hung, .retired: leavesSuspects = false
        }
    }

    /// The process ends together with its worker.
    func vanish() {
        for case let run? in seats {
            world.auditor.runVanished(run.assignment, on: worker.index, isAlone: false)
        }
        phase = .dead
        removeAll()
    }

    /// The process uses too much memory, because of a running attempt or an earlier one.
    func exceedMemory() {
        for case let run? in seats { world.auditor.memoryExceeded(run.assignment.attempt) }
    }

    func die() {
        let running = seats.count { $0 != nil }
        diedIdle = running == 0 && phase == .ready
        leavesSuspects = running > 1 && initializing == nil
        for (seat, run) in seats.enumerated() {
            guard let run else { continue }
            diedRunning.insert(seat)
            noteEnd(of: run)
            world.note(run.assignment.attempt.task, at: worker.index) {
                "executor \(worker.index).\(place) died with it"
            }
            world.auditor.runVanished(run.assignment, on: worker.index, isAlone: running == 1)
        }
        for request in queue { neverBegins(request) }
        // With several seats, the worker cannot tell that these were not read, and may blame them at once.
        if seats.count > 1 {
            for unread in inSocket where unread.generation == generation { neverBegins(unread.request) }
            inSocket.removeAll { $0.generation == generation }
        }
        phase = .dead
        removeAll()
        var delay = Interval.microseconds(200)
        if world.faultOccurs(.slowDeath) {
            delay = delay + world.random.element(of: [.milliseconds(20), .milliseconds(300), .seconds(8)])
        }
        send(.died, after: delay)
    }

    private func removeAll() {
        for seat in seats.indices { seats[seat] = nil }
        queue.removeAll()
    }

    // MARK: Pauses

    /// Pauses the process. It can still be killed.
    func pause(until instant: Instant) {
        let begin = max(world.now, pausedUntil)
        guard instant > begin else { return }
        for seat in seats.indices {
            guard let paused = seats[seat]?.pausedTime else { continue }
            seats[seat]?.pausedTime = paused + (instant - begin)
        }
        pausedUntil = instant
    }

    // MARK: The socket

    func write(_ assignment: Assignment, to seat: Seat, isBatched: Bool) {
        var marked = assignment
        marked.isBatched = isBatched
        write(.run(marked, seat: Int(seat.number)))
    }

    func write(_ request: ExecutorRequest) {
        if case .run(let assignment, let seat) = request {
            written[assignment.attempt] = seat
            returned.remove(assignment.attempt)
            if seat >= seats.count {
                let text = "a process is sent an attempt for seat \(seat), and it has \(seats.count)"
                return world.complain(text, assignment.attempt.task)
            }
            unanswered[seat] += 1
        }
        guard phase != .dead else { return neverBegins(request) }
        lastRequest = max(
            lastRequest, world.now + world.random.interval(.microseconds(5), world.setting.socketDelay))
        inSocket.append((generation, request))
        world.queue.plan(.toExecutor(address, request), at: lastRequest)
    }

    func sendGathered() {
        for report in exchange(&gathered, with: []) { send(.finished(report), after: .microseconds(5)) }
    }

    func send(_ message: ExecutorMessage, after delay: Interval) {
        if !gathered.isEmpty { sendGathered() }
        lastMessage = max(lastMessage, world.now + delay)
        world.queue.plan(.fromExecutor(address, message), at: lastMessage)
    }

    func giveBack(_ attempt: AttemptID) {
        answered(attempt)
        returned.insert(attempt)
        send(.returned(attempt), after: .microseconds(20))
    }

    /// The attempt has ended or is returned. With the last one, the seat's additional slot ends.
    func answered(_ attempt: AttemptID) {
        guard let seat = written[attempt] else { return }
        unanswered[seat] -= 1
        if unanswered[seat] == 0, aside.remove(seat) != nil { hasWaited = true }
    }

    /// A message has arrived at the worker.
    func received(_ message: ExecutorMessage, of generation: Int) {
        guard generation == self.generation else { return }
        if case .ready = message {
            guard phase == .starting else { return }
            phase = .ready
            wasReady = true
            (failedStarts, hasHungAtStart) = (0, false)
        }
        worker.messages.append((place, message))
        worker.wake()
    }

    /// Reads the oldest request in the socket. Pauses postpone the events, and may change their order.
    func take(_ planned: ExecutorRequest, of generation: Int) {
        let isAlive = generation == self.generation && phase == .ready
        if isAlive, pausedUntil > world.now {
            lastRequest = max(lastRequest, pausedUntil)
            return world.queue.plan(.toExecutor(address, planned), at: pausedUntil)
        }
        guard let oldest = inSocket.firstIndex(where: { $0.generation == generation }) else { return }
        let request = inSocket.remove(at: oldest).request
        guard isAlive else { return neverBegins(request) }
        switch request {
        case .run, .define, .setUp, .forgetFunction, .forgetSession:
            queue.append(request)
            runNext()
        case .retract(let attempt):
            sendGathered()
            guard let position = queue.firstIndex(where: { $0.attempt == attempt }) else {
                return world.coverage.count(.retractedTooLate)
            }
            queue.remove(at: position)
            giveBack(attempt)
        case .stop(let attempt, let timedOut):
            sendGathered()
            stop(attempt, timedOut: timedOut)
        }
    }

    private func neverBegins(_ request: ExecutorRequest) {
        switch request {
        case .run(let assignment, let seat):
            if !diedRunning.contains(seat) { world.auditor.runNeverBegan(assignment.attempt) }
        case .retract, .stop, .define, .setUp, .forgetFunction, .forgetSession: return
        }
    }

    func runEnds(_ number: UInt64, of generation: Int) {
        guard generation == self.generation, phase == .ready else { return }
        if let seat = seats.firstIndex(where: { $0?.number == number }) { runEnds(in: seat) }
    }
}
