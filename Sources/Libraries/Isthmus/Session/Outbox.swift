import TaskModel
import Wire

/// A request of the client to the scheduler. Requests must arrive in the order in which they were made.
enum ClientRequest: Sendable {
    case defineFunction(UInt32, ExecutorKind, definition: [UInt8])
    case defineOptions(UInt32, [Field])
    case forgetFunction(UInt32)
    case forgetOptions(UInt32)
    case submit(Submitted)
    case cancel(UInt64, CancelScope)
    case release(UInt64)
    /// Asks for the value of a task, however large it is.
    case want(UInt64)
    /// Asks for the state of all stores. The answer repeats the number.
    case memory(UInt64)
    case batches(BatchRequest)
    /// After a return: the task has no outcome here; the task was refused; these tasks were released.
    case expect(UInt64)
    case skip(UInt64)
    case releaseRange(Range<UInt64>)
    case setup(function: UInt32, arguments: [UInt8])
    /// The task that uses this client starts to wait for other tasks, or continues.
    case blocked(AttemptID, goesOn: Bool)
    /// Indirect, so that it does not enlarge the other requests.
    indirect case call(ServiceCall)
    case demand(ServiceDemand)
    /// What an executor has answered to a direct call: a record with its header.
    case directAnswer([UInt8])
}

struct Submitted: Sendable {
    let sequence: UInt64
    let function: UInt32
    let options: UInt32
    let kind: ExecutorKind
    let parent: TaskID?
    let dependencies: [UInt64]
    let arguments: OutgoingPayload
    /// Whether `arguments` is the value of the task, so that nothing has to run.
    let isValue: Bool
    /// Whether it was sent to an earlier scheduler.
    var isRepeated = false
    /// `Submission.asksForDirect` or `isDirect`, possibly with `isPoolBatch`; or none.
    var directFlags: UInt8 = 0

    var repeated: Submitted {
        var copy = self
        copy.isRepeated = true
        return copy
    }
}

/// Limits a client's unfinished tasks and their bytes to what the scheduler accepts. Callers that wait for
/// credit are served in order, so that small tasks cannot starve a large one.
struct Credit: ~Copyable {
    private(set) var tasks = 0
    private(set) var bytes = 0
    private var tasksMax = 0
    private var bytesMax = 0
    private var waiting: [(bytes: Int, waiter: Waiter<IsthmusError?>)] = []
    private var firstWaiting = 0
    /// While this is set, nobody gets any.
    var isWithheld = false

    mutating func grant(tasks: Int, bytes: Int) {
        self.tasks += tasks - tasksMax
        self.bytes += bytes - bytesMax
        tasksMax = tasks
        bytesMax = bytes
    }

    /// Whether a task of this size exceeds the total credit, so that it could never be submitted.
    func isTooLarge(_ count: Int) -> Bool { count > bytesMax }

    var largest: Int { bytesMax }

    /// Takes credit for one task. Returns false if there is not enough, or if others are already waiting.
    mutating func take(_ count: Int) -> Bool {
        guard firstWaiting == waiting.count else { return false }
        return takeNow(count)
    }

    /// Takes credit for one task, also if there is none.
    mutating func overdraw(_ count: Int) { (tasks, bytes) = (tasks - 1, bytes - count) }

    mutating func wait(_ count: Int, _ waiter: Waiter<IsthmusError?>) { waiting.append((count, waiter)) }

    mutating func giveBack(_ count: Int) {
        tasks += 1
        bytes += count
        serve()
    }

    /// Gives credit to the waiting callers, in their order.
    mutating func serve() {
        while firstWaiting < waiting.count, takeNow(waiting[firstWaiting].bytes) {
            let next = waiting[firstWaiting]
            firstWaiting += 1
            // The caller no longer waits, so its credit goes to the next one.
            if !next.waiter.give(nil) {
                tasks += 1
                bytes += next.bytes
            }
        }
        if firstWaiting > 1_000 || firstWaiting == waiting.count {
            waiting.removeFirst(firstWaiting)
            firstWaiting = 0
        }
    }

    mutating func fail(_ error: IsthmusError) {
        for next in waiting[firstWaiting...] { next.waiter.give(error) }
        waiting = []
        firstWaiting = 0
    }

    mutating func takeNow(_ count: Int) -> Bool {
        guard tasks > 0, bytes >= count, !isWithheld else { return false }
        tasks -= 1
        bytes -= count
        return true
    }
}
