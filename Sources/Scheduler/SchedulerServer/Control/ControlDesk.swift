import SessionTransport

/// A request to the loop from another thread. `abandon` is called instead of `answer` if the loop has ended.
struct ControlRequest: Sendable {
    let answer: @Sendable (ControlDesk) -> Void
    let abandon: @Sendable () -> Void
}

/// Takes the requests of other threads, and has the parts that they may use.
final class ControlDesk: Part {
    let tables: Tables
    private let mailbox: Mailbox<ControlRequest>
    let leadership: Leadership
    let objects: ObjectTables
    let telemetry: Telemetry
    let placements: Placements
    let inspector: Inspector
    let explainer: Explainer
    let hosting: ServiceHosting
    let watch: WorkerWatch

    private var requests: [ControlRequest] = []

    init(
        _ tables: Tables, _ mailbox: Mailbox<ControlRequest>, _ leadership: Leadership,
        _ objects: ObjectTables, _ telemetry: Telemetry, _ placements: Placements, _ inspector: Inspector,
        _ explainer: Explainer, _ hosting: ServiceHosting, _ watch: WorkerWatch
    ) {
        (self.tables, self.mailbox, self.leadership, self.objects) = (tables, mailbox, leadership, objects)
        (self.telemetry, self.placements, self.inspector) = (telemetry, placements, inspector)
        (self.explainer, self.hosting, self.watch) = (explainer, hosting, watch)
    }

    /// Closes the mailbox, and lets all unanswered requests fail.
    static func close(_ mailbox: Mailbox<ControlRequest>) {
        mailbox.close()
        var unanswered: [ControlRequest] = []
        mailbox.takeAll(into: &unanswered)
        for request in unanswered { request.abandon() }
    }

    func takeRequests() {
        mailbox.takeAll(into: &requests)
        if requests.isEmpty { return }
        let waiting = requests
        requests.removeAll(keepingCapacity: true)
        for request in waiting { request.answer(self) }
    }
}
