// The executor's side of docs/internals/direct-calls.md.

import ObjectStore
import Posix
import SchedulerServer
import SessionTransport
import TaskModel
import Wire

/// A call that a client sends straight to the executor of an actor.
struct DirectCall {
    enum Answer {
        case value(AttemptEnd)
        case notBegun, mayHaveBegun
    }

    let attempt: Attempt
    /// Writes to the client's connection. Returns false if the client does not read it any more.
    let answer: (Answer) -> Bool
}

struct DirectState {
    var address: DirectAddress?
    /// The scheduler holds the permit, so it ends with the scheduler's process.
    weak var permit: SimulatedPermit?
    /// The running call of which the worker knows nothing, and its start by the worker's clock.
    var unannounced: DirectCall?
    var startedAt = Instant.origin
    /// Calls that were not read before their inquiry, which has closed their connection.
    var inquired: Set<AttemptID> = []
}

final class SimulatedPermit: PermitSocket {
    private let executor: VirtualExecutor

    init(at address: DirectAddress, world: World) throws {
        guard let executor = world.executor(at: address) else { throw WireError("nobody listens") }
        self.executor = executor
        executor.direct.permit = self
    }

    func endOutput() { if executor.direct.permit === self { executor.direct.permit = nil } }

    /// The executor closes its end once no call runs or waits.
    func receive(into buffer: inout [UInt8]) -> Transferred {
        executor.runs.count > 1 || executor.queue.contains { $0.attempt?.head.host != nil }
            ? .wouldBlock : .endOfFile
    }
}

extension World {
    func executor(at address: DirectAddress) -> VirtualExecutor? {
        workers.lazy.flatMap(\.executors).first { $0.direct.address == address && $0.host != nil }
    }
}

extension VirtualExecutor {
    func listen(as actor: AttemptID) {
        let name = world.newNumber().bytes + [UInt8](repeating: 0, count: DirectAddress.partBytes - 8)
        let address = DirectAddress(name: name, key: name)
        direct = DirectState(address: address)
        send(.report) { $0.writer.list([address.field(of: actor)]) }
    }

    func take(_ call: DirectCall) {
        guard phase == .ready else {
            // The client may have sent it before the process died.
            _ = call.answer(world.random.happens(500) ? .notBegun : .mayHaveBegun)
            return
        }
        guard let actor = call.attempt.head.host, takesGuests(of: actor), direct.permit != nil,
            direct.unannounced == nil, queue.isEmpty,
            runs.count <= host?.attempt.head.concurrency ?? 0, !direct.inquired.contains(call.attempt.id)
        else {
            world.count(actor: direct.permit == nil ? .directCallTooLate : .directCallReturned)
            _ = call.answer(.notBegun)
            return
        }
        (direct.unannounced, direct.startedAt) = (call, worker.localNow)
        begin(call.attempt)
        world.plan(after: Limits.directCallTimeMax) { [self] in hurry(call.attempt.id) }
    }

    func hurry(_ attempt: AttemptID) { if direct.unannounced?.attempt.id == attempt { announce() } }

    /// Hands the running direct call over to the worker.
    func announce() {
        guard let call = direct.unannounced.take() else { return }
        world.count(actor: .directCallAnnounced)
        send(.directAttempt) {
            DirectAttempt(call.attempt.head, started: direct.startedAt).encode(into: &$0.writer)
        }
        _ = call.answer(.mayHaveBegun)
    }

    func answer(inquiry record: ReceivedRecord) throws {
        let call = try record.read { body, _ in try DirectAttempt(decoding: &body) }
        world.count(actor: .inquiryAnswered)
        direct.inquired.insert(call.assignment.attempt)
        send(.directAttempt, flags: DirectAttempt.answersInquiry) { call.encode(into: &$0.writer) }
    }

    /// Returns false if the outcome has to go to the worker.
    func answerDirectly(_ end: AttemptEnd) -> Bool {
        guard let call = direct.unannounced, call.attempt.id == end.head.attempt else { return false }
        let isPlain = end.head.status == .value && end.payload.value?.attachments.isEmpty != false
        let isAnswered = isPlain && call.answer(.value(end))
        if isAnswered { direct.unannounced = nil } else { announce() }
        return isAnswered
    }
}
