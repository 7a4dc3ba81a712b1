// While the store cannot be written, no reply can leave in the usual way. A caller that waits for a
// confirmation then gets an error with the reason, which overtakes the effects that wait.
//
// A call that waits for a lock, a message or a result goes on waiting: an error in place of its reply would
// leave its owner with something that it does not know of. So do all calls of tasks, whose outcomes have to
// wait for the store anyway, and which would fail for a trouble that passes.

import DequeModule
import Wire

extension ServiceHost {
    private static let waitingVerbs: Set = ["acquire", "consume", "subscribe", "read", "result", "wait"]
    /// Others may wait for what these give back, so they are carried out.
    private static let returningVerbs: Set = ["ack", "nack", "release"]

    /// - Parameter reason: why the store has not been written for a while; nil if it works.
    package func note(stall reason: String?) {
        stall = reason
        guard reason != nil else { return }
        effects = effects.filter { !overtakes($0.effect, answering: $0.verb) }
    }

    /// Refuses a call that could not be confirmed, before it has any effect.
    func checkStore(for call: Call) throws(ServiceFailure) {
        guard let stall, !call.caller.isInsideTask, !Self.waitingVerbs.contains(call.verb),
            !Self.returningVerbs.contains(call.verb)
        else { return }
        throw ServiceFailure(.limit, "this call had no effect, because the state cannot be stored: \(stall)")
    }

    /// Sends an error in place of a last reply that would wait for a stalled store. Returns whether it has.
    func overtakes(_ effect: ServiceEffect, answering verb: String?) -> Bool {
        guard let stall, let verb, case .reply(let reply, let caller) = effect, caller.isConnected,
            !caller.isInsideTask, !Self.waitingVerbs.contains(verb)
        else { return false }
        let doubt = ServiceFailure(
            .unreachable,
            "this call is not confirmed, and may still take effect, because the state cannot be stored: "
                + stall)
        caller.noteOvertaking()
        promptEffects.append(.reply(reply.isError ? reply : doubt.reply(to: reply.request), to: caller))
        return true
    }
}
