import SessionTransport

/// A request to the loop from another thread. `abandon` is called instead of `answer` if the loop has ended.
struct ControlRequest: Sendable {
    let answer: @Sendable (inout SchedulerLoop) -> Void
    let abandon: @Sendable () -> Void
}

extension SchedulerLoop {
    mutating func takeRequests() {
        mailbox.takeAll(into: &requests)
        if requests.isEmpty { return }
        let waiting = requests
        requests.removeAll(keepingCapacity: true)
        for request in waiting { request.answer(&self) }
    }
}
