import Posix
import Services
package import TaskModel
package import Wire

/// A caller of services from another thread. It has a session of its own, which ends with `close` or with
/// the lead of this scheduler.
package struct ServiceGuest: Sendable {
    /// It needs no bound of its own: the guest has asked for each reply.
    package let replies: AsyncStream<ServiceReply>
    package let session: SessionID
    fileprivate let control: SchedulerControl

    /// The number of the request must not be that of an open call.
    package func send(_ call: ServiceCall) async throws(ControlError) {
        try await post { try? $0.take(call, from: session) { Caller(session, .guest) } }
    }

    package func send(_ demand: ServiceDemand) async throws(ControlError) {
        try await post { $0.services.take(demand, from: session) }
    }

    /// Cancels its calls, and gives up what it holds. This also works in a task that was cancelled.
    package func close() async {
        try? await post { $0.removeGuest(session) }
    }

    /// Waits for room in the mailbox, because a lost `close` would keep messages from other consumers.
    private func post(_ input: @escaping @Sendable (ServiceHosting) -> Void) async throws(ControlError) {
        while true {
            do throws(ControlError) {
                return try await control.ask { desk -> Result<Void, ControlError> in
                    guard desk.hosting.guests[session] != nil else { return .failure(.standby) }
                    input(desk.hosting)
                    return .success(())
                }
            } catch {
                guard error == .busy else { throw error }
                // In a task of its own, which the cancellation of this one does not wake.
                await Task { try? await Task.sleep(for: .milliseconds(1)) }.value
            }
        }
    }
}

extension SchedulerControl {
    /// Opens a session for calls of services. The caller must close it.
    package func guest() async throws(ControlError) -> ServiceGuest {
        let (replies, continuation) = AsyncStream.makeStream(of: ServiceReply.self)
        let session = SessionID(randomUInt64())
        try await ask { .success($0.hosting.addGuest(session, continuation)) }
        return ServiceGuest(replies: replies, session: session, control: self)
    }
}
