import ObjectStore
import SessionCore
import SessionTransport
import TaskModel
import Wire
import WorkerServer

/// The client of one session, over a production `Connector`. It defines what its tasks need, and follows
/// "Returning clients" in docs/internals/wire-protocol.md. Each workload has a subclass, which acts as the
/// user's program.
class Client: Peer {
    /// The number of the first initializer's function.
    private static let initializer: UInt32 = 900

    unowned let workload: Workload
    let isDurable: Bool
    /// How many functions its executors have to call first.
    var initializers = 0
    /// The welcome of the present link. Nothing is written without one, because everything is repeated then.
    private(set) var welcome: Welcome?
    /// All tasks up to this sequence number are acknowledged.
    private(set) var accepted: UInt64 = 0
    private(set) var hasLeft = false
    private(set) var saidGoodbye = false
    /// The frame of the present link in which the client has broken the protocol.
    private(set) var brokenFrame: UInt64?
    /// What only the checkers know: a leader has seen its link end, or an executor has failed in an
    /// initializer.
    var wasLost = false
    var hasInitializerFailed = false

    private let hello: [Field]
    private var connector: Connector?
    private var incarnation: UInt64?
    private var restartAt = Instant.distantFuture
    private var submitted: [ClientTask] = []
    private var optionSets: [[Field]: UInt32] = [[]: 0]
    private var forgotten: Set<ClientFunction> = []
    /// The numbers that have ever been forgotten, and those for which the store may still have the old
    /// function.
    private var numbersForgotten: Set<UInt32> = []
    private var numbersInDoubt: Set<UInt32> = []
    /// What was defined over the present link.
    private var functionsSent: [UInt32: ClientFunction] = [:]
    private var optionsSent: Set<UInt32> = []

    /// - Parameter isDurable: whether it uses the durability of the cluster, if that has any.
    init(of workload: Workload, isDurable: Bool = true, hello fields: [Field] = []) {
        let session = workload.world.newSession()
        self.workload = workload
        self.isDurable = isDurable && workload.world.setting.durability != .none
        hello =
            fields + [Field("python", .string("3.11"))]
            + (isDurable ? [] : [Field("durability", .string("none"))])
        super.init("client \(session)", world: workload.world)
        self.session = session
        world.note("a client begins session \(session), durable: \(self.isDurable)")
        world.clients.append(self)
        world.clientSessions[session] = self
        connector = made {
            let configuration = ConnectorConfiguration(
                addresses: try Address.list(world.setting.worker.scheduler), role: .client, fields: hello)
            return try Connector(
                configuration, session: session, context: Self.context, now: localNow, simulation: self)
        }
        wake()
    }

    final var lastSequence: UInt64 { UInt64(submitted.count) }
    final var wasWelcome: Bool { incarnation != nil }
    final var isBlocked: Bool { connector?.link.isBlocked ?? true }

    final func task(_ sequence: UInt64) -> ClientTask? {
        sequence >= 1 && sequence <= lastSequence ? submitted[Int(sequence) - 1] : nil
    }

    /// Describes the acknowledgement that the client still has to get.
    final var unacknowledged: String? {
        hasLeft || accepted >= lastSequence
            ? nil : "\(name) is not told that its task \(accepted + 1) is accepted"
    }

    // MARK: For subclasses

    /// The scheduler has welcomed a new link. Writes everything that the scheduler may lack.
    func beginLink(isBack: Bool) {
        (functionsSent, optionsSent, numbersInDoubt) = ([:], [0], isBack ? numbersForgotten : [])
        for number in (0..<UInt32(initializers)).map({ Self.initializer + $0 }) {
            define(ClientFunction(number: number))
            write(.setup) {
                $0.writer.uint64(UInt64(number))
                $0.appendPayload(StoredValue(number: 0, .neutral))
            }
        }
        for task in submitted {
            if task.isRefused {
                // Refusals are not stored. If the last acknowledged submission was refused, there is a gap.
                write(.skip, task)
            } else if task.id.sequence > accepted {
                send(task, flags: isBack ? Submission.isRepeated : 0)
            }
        }
        for task in submitted where !task.hasOutcome {
            if isBack, !task.isReleased { write(.expect, task) }
            if let scope = task.cancelScope { write(.cancel, flags: scope.flags, task) }
        }
        for task in submitted {
            if task.isReleased {
                sendRelease(task.id.sequence)
            } else if task.isWanted, !task.isAnswered {
                write(.want, task)
            }
        }
        for function in functionsSent.values.sorted(by: { $0.number < $1.number })
        where forgotten.contains(function) { forget(function) }
    }

    func take(_ record: ReceivedRecord) throws {
        switch record.type {
        case .accepted: accepted = max(accepted, record.body.number(at: 0))
        case .outcome:
            let end = try AttemptEnd(record)
            guard let task = task(end.head.attempt.task.sequence) else {
                throw WireError("the outcome of an unknown task")
            }
            world.note("the client gets the outcome of \(task.id)")
            try take(end, of: task)
        case .started, .backends, .function, .batchReport, .serviceMessage: return
        case let type: throw WireError("a client gets a record of type \(type)")
        }
    }

    func take(_ end: AttemptEnd, of task: ClientTask) throws {
        task.hasOutcome = true
        if end.head.attempt.number == 0, end.head.status == .refused { task.isRefused = true }
        if end.flags & Record.valueIsLeft == 0 { task.isAnswered = true }
    }

    /// Whether the session may be gone with accepted tasks when the client returns.
    var mayLoseSession: Bool { wasLost }

    /// The client has left its session, for whatever reason.
    func ended() {}

    // MARK: The session

    override func takeTurn() -> Instant {
        if localNow >= restartAt {
            restartAt = .distantFuture
            connector?.restart(session: session, fields: hello, now: localNow)
        }
        while let event = connector?.next(now: localNow) {
            switch event {
            case .welcomed(let welcome, let resumed): if !resumed { take(welcome) }
            case .received(let frame):
                world.attempt {
                    for record in try ReceivedRecord.all(in: frame) where !hasLeft { try take(record) }
                }
            case .interrupted, .unblocked: break
            case .closed: end()
            case .refused(let refusal):
                world.expect(
                    refusal.code == "session" || brokenFrame != nil, "a client is refused: \(refusal)")
                welcome = nil
                if isDurable, wasWelcome {
                    restartAt = localNow + policy.reconnectDelayMin * 2
                } else {
                    end()
                }
            }
        }
        connector?.flush(now: localNow)
        return connector.map { min($0.wakeUp, restartAt) } ?? .distantFuture
    }

    private func take(_ welcome: Welcome) {
        world.note("\(name) is welcome in epoch \(welcome.epoch.rawValue)")
        world.expect((welcome.fields["durability"] != nil) == isDurable, "a welcome has the wrong durability")
        let old = exchange(&incarnation, with: welcome.fields["incarnation"]?.unsigned)
        guard old == nil || old == incarnation else {
            world.count(failover: .sessionGone)
            let kept = submitted.prefix(Int(accepted)).first { !$0.isReleased && !$0.isRefused }
            world.expect(kept == nil || mayLoseSession, "a session with accepted tasks is gone", kept?.id)
            return leave()
        }
        (self.welcome, brokenFrame) = (welcome, nil)
        beginLink(isBack: old != nil)
    }

    /// Ends the session with a goodbye.
    final func leave() {
        guard !hasLeft else { return }
        saidGoodbye = true
        connector?.close(now: localNow)
        end()
    }

    final func crash() { if !hasLeft { end() } }

    private func end() {
        world.note("\(name) " + (saidGoodbye ? "leaves" : "ends without a goodbye"))
        vanish(closing: world.setting.isLocal)
        (hasLeft, connector, welcome) = (true, nil, nil)
        world.clients.removeAll { $0 === self }
        ended()
    }

    // MARK: Requests

    final func submit(_ task: ClientTask) {
        submitted.append(task)
        forgotten.remove(task.function)
        world.taskCount += 1
        send(task)
    }

    /// - Parameter payload: replaces that of the task.
    func send(_ task: ClientTask, flags: UInt8 = 0, payload: StoredValue? = nil) {
        define(task.function)
        let options = define(task.allOptions)
        write(.submit, flags: flags | task.flags | (task.parent == nil ? 0 : Submission.hasParent)) {
            $0.writer.submissionHead(
                sequence: task.id.sequence, function: task.function.number, options: options,
                kind: task.function.kind, parent: task.parent, dependencies: task.dependencies)
            $0.appendPayload(payload ?? task.payload)
        }
    }

    final func cancel(_ task: ClientTask, _ scope: CancelScope) {
        world.note("the client cancels \(task.id), \(scope)")
        task.cancelScope = max(task.cancelScope ?? scope, scope)
        write(.cancel, flags: scope.flags, task)
    }

    /// Asks for a value, however large it is.
    final func want(_ task: ClientTask) {
        guard !task.isWanted, !task.isAnswered else { return }
        world.note("the client wants \(task.id)")
        task.isWanted = true
        write(.want, task)
    }

    func release(_ task: ClientTask) {
        world.note("the client releases \(task.id)")
        task.isReleased = true
        sendRelease(task.id.sequence)
    }

    final func releaseAll() {
        guard submitted.contains(where: { !$0.isReleased }) else { return }
        for task in submitted { task.isReleased = true }
        sendRelease(1, count: lastSequence)
    }

    private func sendRelease(_ first: UInt64, count: UInt64 = 1) {
        write(.release) { for number in [1, first, count] { $0.writer.uint64(number) } }
    }

    /// The client forgets the function of its last task, and calls it again. Its session must end.
    final func breakProtocol() {
        guard brokenFrame == nil, welcome != nil, let function = submitted.last?.function,
            functionsSent[function.number] == function
        else { return }
        forget(function)
        write(.submit) {
            $0.writer.submissionHead(
                sequence: lastSequence + 1, function: function.number, options: 0, kind: function.kind,
                parent: nil, dependencies: [])
            $0.appendPayload(StoredValue(number: 0))
        }
        brokenFrame = connector?.link.lastWritten
    }

    // MARK: Definitions

    final func define(_ function: ClientFunction) {
        let number = function.number
        guard number != 0, functionsSent[number] != function else { return }
        if functionsSent.updateValue(function, forKey: number) != nil || numbersInDoubt.remove(number) != nil
        {
            write(.forgetFunction) { $0.writer.uint32(number) }
        }
        let name = Array(ClientFunction.name.utf8)
        write(.defineFunction) {
            $0.writer.functionHead(
                function: number, kind: function.kind, digest: function.identity.bytes + UInt64(0).bytes)
            $0.writer.inlinePayload(.neutral, [0xa0 + UInt8(name.count)] + name)
        }
    }

    final func forget(_ function: ClientFunction) {
        forgotten.insert(function)
        numbersForgotten.insert(function.number)
        functionsSent[function.number] = nil
        write(.forgetFunction) { $0.writer.uint32(function.number) }
    }

    /// Whether no task with this function will run or be repeated, so that another one may get its number.
    final func isIdle(_ function: ClientFunction) -> Bool {
        submitted.allSatisfy { $0.function != function || $0.hasOutcome && $0.id.sequence <= accepted }
    }

    /// Returns the number of the set.
    @discardableResult final func define(_ options: [Field]) -> UInt32 {
        let number = optionSets[options] ?? UInt32(optionSets.count)
        optionSets[options] = number
        guard optionsSent.insert(number).inserted else { return number }
        write(.defineOptions) {
            $0.writer.uint32(number)
            $0.writer.uint32(UInt32(options.count))
            $0.writer.fields(options)
        }
        return number
    }

    // MARK: Records

    /// The record is sent in the next turn.
    final func write(_ type: RecordType, flags: UInt8 = 0, _ body: (OutgoingLink) -> Void) {
        guard welcome != nil, let link = connector?.link else { return }
        link.beginRecord(type, flags: flags)
        body(link)
        link.endRecord()
        wake()
    }

    private func write(_ type: RecordType, flags: UInt8 = 0, _ task: ClientTask) {
        write(type, flags: flags) { $0.writer.uint64(task.id.sequence) }
    }

    /// The next record begins another frame.
    final func closeFrame() { connector?.link.closeFrame() }
}
