import Posix
import SessionTransport
import TaskModel
import Wire

/// A client that mostly makes one call at a time, by the rules of docs/internals/direct-calls.md. Its session
/// is not durable.
final class DirectCaller: ActorClient {
    var callsLeft: Int
    private let actor: SharedTask
    private var last: SharedTask?
    /// The latest offer, as long as every call since has been a direct one with a value.
    private var offer: (terms: DirectOffer, executor: VirtualExecutor)?
    private var unanswered:
        (task: SharedTask, call: Wire.Assignment, worker: SessionID, executor: VirtualExecutor)?
    /// What the executor has written, and this client has not read yet.
    private var arrived: DirectCall.Answer?
    private var lastSent = Instant.origin

    init(of actor: SharedTask, _ workload: ActorWorkload) {
        self.actor = actor
        callsLeft = workload.world.random.number(5...60)
        super.init(of: workload, isDurable: false, hello: [Field("host", .string(hostName()))])
        // It gathers its records, so a worker may speak of a call before the client does.
        jitter = world.random.element(of: [.zero, Limits.directReportDelay])
    }

    var awaitsAnswer: Bool { unanswered != nil }

    func call() {
        guard !hasLeft, callsLeft > 0 else { return }
        callsLeft -= 1
        let task = SharedTask(.call(actor), of: self)
        if let last, world.random.happens(50) { task.dependencies = [last.id.sequence] }
        last = task
        if let offer, unanswered == nil, task.dependencies.isEmpty,
            define(task.allOptions) == offer.terms.options
        {
            send(task, to: offer.executor, offer.terms)
        } else {
            (task.flags, offer) = (Submission.asksForDirect, nil)
            if let unanswered { afterEarlierMessages { unanswered.executor.hurry(unanswered.call.attempt) } }
        }
        add(task)
        guard world.random.happens(100) else { return }
        world.plan(within: .milliseconds(1)) { [self] in
            switch world.random.below(20) {
            case 0: crash()
            case let choice where choice < 10: cancel(task, choice < 5 ? .evenIfRunning : .unlessBegun)
            case _: call()
            }
        }
    }

    private func send(_ task: SharedTask, to executor: VirtualExecutor, _ terms: DirectOffer) {
        var head = terms.assignment
        head.attempt = AttemptID(task: task.id, number: 1)
        (task.flags, unanswered) = (Submission.isDirect, (task, head, terms.worker, executor))
        world.note("\(task.id) is sent directly")
        let call = DirectCall(attempt: Attempt(head: head)) { [unowned self] answer in
            guard unanswered?.task === task, !hasLeft else { return false }
            arrived = answer
            world.plan(within: .microseconds(world.random.happens(50) ? 300_000 : 50)) { [self] in
                read(answerTo: task)
            }
            return true
        }
        afterEarlierMessages { executor.take(call) }
        // Sometimes sooner than a real client, so that the call is still on its way.
        let timeout = world.random.happens(50) ? world.upTo(.microseconds(300)) : Limits.directAnswerTimeout
        world.plan(after: timeout) { [self] in read(answerTo: task) }
    }

    private func afterEarlierMessages(_ arrive: @escaping () -> Void) {
        lastSent = max(
            lastSent, world.now + world.upTo(.microseconds(world.random.happens(20) ? 20_000 : 200)))
        world.plan(at: lastSent, arrive)
    }

    private func read(answerTo task: SharedTask) {
        guard unanswered?.task === task, !hasLeft, let sent = unanswered.take() else { return }
        switch arrived.take() {
        case .value(var end):
            world.note("\(task.id) has its value from the executor")
            world.count(actor: .directCallAnswered)
            end.head.worker = sent.worker
            write(.workerFinished, end.write)
            (task.hasDirectValue, task.hasOutcome) = (true, true)
            goOn(after: task)
        case let answer:
            let mayHaveBegun = if case .notBegun = answer { false } else { true }
            world.note("\(task.id) goes on through the scheduler, and may have begun: \(mayHaveBegun)")
            let record = DirectEnd(sent.call, worker: sent.worker, mayHaveBegun: mayHaveBegun).record
            write(.directEnd, flags: record[1]) { $0.writer.raw(Array(record[Record.headerBytes...])) }
            offer = nil
        }
    }

    override func take(_ record: ReceivedRecord) throws {
        guard record.type == .directOffer else { return try super.take(record) }
        let terms = try record.read { body, _ in try DirectOffer(decoding: &body) }
        if terms.assignment.attempt.task == last?.id {
            offer = world.executor(at: terms.address).map { (terms, $0) }
        }
    }

    override func take(_ end: AttemptEnd, of task: ClientTask) throws {
        try super.take(end, of: task)
        goOn(after: task)
    }

    private func goOn(after task: ClientTask) {
        if last === task {
            world.plan(within: world.random.element(of: [.microseconds(20), .milliseconds(100)]), call)
        }
    }
}
