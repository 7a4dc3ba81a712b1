import SchedulerCore
import TaskModel

/// A client that mostly makes one call at a time, by the rules of docs/internals/direct-calls.md. Its session
/// is not durable.
final class DirectCaller {
    struct Offer {
        let executor: SharingExecutor
        let host: AttemptID
        let worker: WorkerHandle
    }

    enum Answer { case value, notBegun, mayHaveBegun }

    let session: SessionID
    private let actor: TaskID
    private var callsLeft: Int
    private var last: SharedTask?
    private var offer: Offer?
    private var unanswered: (task: SharedTask, offer: Offer)?
    /// What the executor has written, and this client has not read yet.
    private var arrived: Answer?
    private var outbox: [() -> Void] = []
    private var isClosed = false
    private let toScheduler: OrderedLine
    private let fromScheduler: OrderedLine
    private let toExecutor: OrderedLine
    private unowned let world: SharingWorld

    init(of actor: TaskID, world: SharingWorld) {
        (self.actor, self.world, session) = (actor, world, world.newID())
        (toScheduler, fromScheduler, toExecutor) = (
            OrderedLine(world), OrderedLine(world), OrderedLine(world)
        )
        callsLeft = world.random.number(5...60)
        world.scheduler.open(session)
    }

    func call() {
        guard !isClosed, callsLeft > 0 else { return }
        callsLeft -= 1
        let id = TaskID(session: session, sequence: (last?.id.sequence ?? 0) + 1)
        let task = SharedTask(id, .call(actor), world: world, caller: self)
        world.add(task)
        if world.random.happens(50) { task.dependency = last?.id.sequence }
        last = task
        if let offer, unanswered == nil, task.dependency == nil {
            (task.isDirect, unanswered) = (true, (task, offer))
            world.note("\(id) is sent directly")
            toExecutor.send { offer.executor.take(direct: task, of: offer.host) }
            // Mostly sooner than a real client, so that the call is still on its way.
            let patience = world.random.happens(50) ? world.upTo(.microseconds(300)) : .seconds(1)
            world.plan(after: patience) { [unowned self] in read(answerTo: task) }
        } else {
            offer = nil
            if let (task, offer) = unanswered { toExecutor.send { offer.executor.hurry(task.id) } }
        }
        post(atOnce: !task.isDirect) { $0.submit(task) }
        if world.random.happens(100) {
            world.plan(after: world.upTo(.milliseconds(1))) { [self] in act(task) }
        }
    }

    private func act(_ task: SharedTask) {
        let choice = world.random.below(20)
        switch choice {
        case 0: close()
        case 1..<10: post(atOnce: true) { $0.cancel(task, alsoRunning: choice < 5) }
        default: call()
        }
    }

    func stop() { callsLeft = 0 }

    /// The client dies, or its scheduler does.
    func close() {
        (isClosed, outbox, unanswered) = (true, [], nil)
        toScheduler.cut()
        world.close(session)
    }

    /// The executor writes to the connection. Returns false if the client does not read it any more.
    @discardableResult func write(_ answer: Answer, to task: SharedTask) -> Bool {
        guard unanswered?.task === task else { return false }
        arrived = answer
        world.plan(after: world.upTo(.microseconds(world.random.happens(50) ? 300_000 : 50))) { [self] in
            read(answerTo: task)
        }
        return true
    }

    private func read(answerTo task: SharedTask) {
        guard let (_, used) = unanswered, unanswered?.task === task else { return }
        let answer = arrived.take() ?? .mayHaveBegun
        world.note("\(task.id) has the answer \(answer)")
        unanswered = nil
        post(atOnce: answer != .value) { $0.take(answer, to: task, sentBy: used) }
        guard answer == .value else { return offer = nil }
        task.hasDirectValue = true
        world.count(.directCallAnswered)
        goOn(after: task)
    }

    /// The scheduler sends an outcome, with an offer before it.
    func deliver(_ task: SharedTask) {
        guard !task.hasDirectValue else { return }
        fromScheduler.send { [self] in
            if last === task { offer = task.offer }
            goOn(after: task)
        }
    }

    private func goOn(after task: SharedTask) {
        let pause = world.upTo(world.random.element(of: [.microseconds(20), .milliseconds(100)]))
        if last === task { world.plan(after: pause) { [self] in call() } }
    }

    private func post(atOnce: Bool, _ record: @escaping (SharingScheduler) -> Void) {
        guard !isClosed else { return }
        outbox.append { [unowned world] in record(world.scheduler) }
        world.plan(after: atOnce ? .zero : world.upTo(.milliseconds(5))) { [self] in
            for record in exchange(&outbox, with: []) { toScheduler.send(record) }
        }
    }
}
