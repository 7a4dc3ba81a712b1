import SessionTransport
import TaskModel
import Wire
import WorkerCore

extension Limits {
    /// Most attempts that are told to stop have ended by then, with a traceback of their own.
    fileprivate static let stackDelayAfterStop = Interval.milliseconds(50)
    /// For each of the two ways of asking, so that a user has an answer within a second.
    fileprivate static let stackAnswerTimeout = Interval.milliseconds(350)
    /// The same for a call whose outcome is reported early, so that the outcome has the stack.
    fileprivate static let urgentStackAnswerTimeout = Interval.milliseconds(150)
    /// Thousands of coroutines may be stopped at once.
    fileprivate static let stacksOfStopsMax = 256
}

/// Gets the stacks of running attempts: from Python, else without the GIL, else only what the kernel knows.
struct StackRequests {
    private struct Request {
        let question: DebugMessage
        /// What the executor was last sent.
        var asked: DebugMessage.Kind?
        var due: Instant
        var patience = Limits.stackAnswerTimeout
    }

    /// The number of a request whose answer is kept for the error of the attempt.
    private static let afterStop: UInt64 = 0

    private var open: [Request] = []
    private var kept: [DebugMessage] = []
    private(set) var wakeUp = Instant.distantFuture

    mutating func add(_ question: DebugMessage, at due: Instant) {
        open.append(Request(question: question, due: due))
        wakeUp = min(wakeUp, due)
    }

    /// If the attempt does not stop, its executor is killed, and can then tell nothing any more.
    mutating func noteStop(of attempt: AttemptID, isUrgent: Bool, now: Instant) {
        guard open.count < Limits.stacksOfStopsMax else { return }
        add(
            DebugMessage(.stackRequest, attempt, number: Self.afterStop), at: now + Limits.stackDelayAfterStop
        )
        if isUrgent { open[open.count - 1].patience = Limits.urgentStackAnswerTimeout }
    }

    func stackAtStop(of attempt: AttemptID) -> String? { kept.last { $0.attempt == attempt }?.text }

    /// Takes the next step for each request that is due.
    mutating func advance(now: Instant, link: SchedulerLink, find: (AttemptID) -> ExecutorProcess?) {
        let due = open.filter { $0.due <= now }
        open.removeAll { $0.due <= now }
        for request in due {
            let question = request.question
            guard let process = find(question.attempt) else {
                if question.number == Self.afterStop { continue }
                answer(question, "The task waits there for an executor, or has just ended.", link)
                continue
            }
            guard process.fields[DebugMessage.service] != nil, request.asked != .dumpRequest else {
                let why =
                    request.asked == nil ? "Only Python code has a stack." : "The executor does not answer."
                answer(
                    question, why + "\n" + StackText.describe(process: process.processID), of: process, link)
                continue
            }
            let kind: DebugMessage.Kind = request.asked == nil ? .stackRequest : .dumpRequest
            process.write(question.reply(kind))
            open.append(Request(question: question, asked: kind, due: now + request.patience))
        }
        wakeUp = open.reduce(.distantFuture) { min($0, $1.due) }
    }

    mutating func take(_ message: DebugMessage, of process: ExecutorProcess, link: SchedulerLink) {
        var text = message.text
        if message.kind == .dumped {
            let threads = StackText.format(dump: message.text)
            text =
                "Python does not answer, probably because compiled code holds the GIL.\n"
                + (threads ?? "No frames of the task's Python code could be read.")
        }
        guard let place = open.firstIndex(where: { $0.question == message.reply(.stackRequest) }) else {
            return
        }
        answer(open.remove(at: place).question, text, of: process, link)
    }

    private mutating func answer(
        _ question: DebugMessage, _ text: String, of process: ExecutorProcess? = nil, _ link: SchedulerLink
    ) {
        let children = process.map { MemoryUse.descendants(of: $0.processID) } ?? []
        let lines = [text] + children.map(StackText.describe(child:))
        let stack = question.reply(.stack, lines.joined(separator: "\n") + "\n")
        if question.number == Self.afterStop {
            kept = kept.suffix(Limits.stacksOfStopsMax - 1) + [stack]
        } else if link.takesDebugMessages {
            link.outgoing.write(stack.encoded)
        }
    }
}
