// A durable session outlives its link. The next scheduler knows what the store has: the submissions that
// were accepted, and perhaps more. The client keeps the rest of what it has written, and repeats it over the
// new link. See "Returning clients" in docs/internals/wire-protocol.md.

import TaskModel
import Wire

/// What the client of a durable session may have to repeat. It belongs to the client's loop.
struct ReturnLog {
    /// Identifies the session. A scheduler that has restored it names the same one.
    let incarnation: UInt64?
    /// The last task that was written.
    private(set) var written: UInt64 = 0
    /// The last call to a service that was written.
    private(set) var lastCall: UInt64 = 0
    /// The last task that the store must have. The accepted ones after it were refused, which is not stored.
    private var stored: UInt64 = 0
    private var accepted: UInt64 = 0
    /// The definitions that were in force at the task `stored`.
    private var functions: [UInt32: ClientRequest] = [:]
    private var options: [UInt32: ClientRequest] = [:]
    private var setups: [ClientRequest] = []
    /// What was defined or forgotten since, each with the last task before it.
    private var changes: ArraySlice<(after: UInt64, request: ClientRequest)> = []
    /// The tasks after `accepted`, from `firstUnaccepted` on; nil for one that was refused.
    private var unaccepted: [Submitted?] = []
    private var firstUnaccepted = 0
    /// The tasks that were written and not released.
    private var held: Set<UInt64> = []

    init(incarnation: UInt64?) { self.incarnation = incarnation }

    /// Notes a request that is written for the first time.
    mutating func wrote(_ request: ClientRequest) {
        switch request {
        case .defineFunction, .defineOptions, .forgetFunction, .forgetOptions, .setup:
            changes.append((written, request))
        case .submit(let task):
            written = task.sequence
            unaccepted.append(task)
            held.insert(task.sequence)
        case .release(let sequence): held.remove(sequence)
        case .call(let call): lastCall = call.request
        // The session knows which of these still matter.
        case .cancel, .want, .memory, .batches, .blocked, .expect, .skip, .releaseRange, .demand,
            .directAnswer:
            break
        }
    }

    /// The scheduler has refused a task. It says so before it accepts the task's number.
    mutating func refused(_ sequence: UInt64) {
        guard sequence > accepted, sequence <= written else { return }
        unaccepted[firstUnaccepted + Int(sequence - accepted) - 1] = nil
    }

    mutating func accept(upTo sequence: UInt64) {
        while accepted < min(sequence, written) {
            accepted += 1
            if unaccepted[firstUnaccepted].take() != nil { stored = accepted }
            firstUnaccepted += 1
        }
        if firstUnaccepted * 2 >= unaccepted.count {
            unaccepted.removeFirst(firstUnaccepted)
            firstUnaccepted = 0
        }
        while let change = changes.first, change.after < stored {
            apply(change.request)
            changes.removeFirst()
        }
        // A slice keeps the elements that it has dropped.
        if changes.startIndex > changes.count { changes = ArraySlice(Array(changes)) }
    }

    private mutating func apply(_ change: ClientRequest) {
        if case .defineFunction(let number, _, _) = change { functions[number] = change }
        if case .forgetFunction(let number) = change { functions[number] = nil }
        if case .defineOptions(let number, _) = change { options[number] = change }
        if case .forgetOptions(let number) = change { options[number] = nil }
        if case .setup = change { setups.append(change) }
    }

    /// Everything to repeat, in order.
    /// - Parameter open: the requests whose answers the session still waits for.
    func repeated(with open: [ClientRequest]) -> [ClientRequest] {
        var requests = Array(functions.values) + Array(options.values) + setups
        requests += (stored..<accepted).map { .skip($0 + 1) }
        // Each in its place, because the number of definitions at once is limited.
        var later = changes
        for (offset, task) in unaccepted[firstUnaccepted...].enumerated() {
            let sequence = accepted + UInt64(offset) + 1
            while let change = later.first, change.after < sequence {
                requests.append(later.removeFirst().request)
            }
            requests.append(task.map { .submit($0.repeated) } ?? .skip(sequence))
        }
        requests += later.map(\.request) + open
        // Nothing confirms a release, so all are repeated.
        var first: UInt64 = 1
        for end in held.sorted() + [written + 1] {
            if end > first { requests.append(.releaseRange(first..<end)) }
            first = end + 1
        }
        return requests
    }
}

extension ClientSession {
    /// The requests that a new scheduler has to get again, for the tasks up to `written` and the calls up
    /// to `lastCall`.
    func openRequests(upTo written: UInt64, lastCall: UInt64) -> [ClientRequest] {
        state.withLock { state in
            var requests: [ClientRequest] = []
            for (sequence, task) in state.entries.sorted(by: { $0.key < $1.key }) where sequence <= written {
                if task.isWanted { requests.append(.want(sequence)) }
                requests.append(.expect(sequence))
                if let scope = task.cancellation { requests.append(.cancel(sequence, scope)) }
            }
            // The new scheduler does not know that it has left these values out, until it does so itself.
            for (sequence, isAsked) in state.left.all {
                if isAsked { requests.append(.want(sequence)) }
                requests.append(.expect(sequence))
            }
            requests += state.waits.keys.map { .blocked($0, goesOn: false) }
            return requests + state.questions.open + state.calls.repeated(upTo: lastCall)
        }
    }
}
