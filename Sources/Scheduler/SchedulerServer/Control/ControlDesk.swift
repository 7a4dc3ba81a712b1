import Services
import SessionTransport

/// A request to the loop from another thread. `abandon` is called instead of `answer` if the loop has ended.
struct ControlRequest: Sendable {
    let answer: @Sendable (ControlDesk) -> Void
    let abandon: @Sendable () -> Void
}

/// Takes the requests of other threads, and has the parts that they may use.
final class ControlDesk: Part {
    let tables: Tables
    let telemetry: Telemetry
    let objects: ObjectTables
    let inspector: Inspector
    let catalog: Catalog
    let hosting: ServiceHosting
    let sessions: Sessions
    private let mailbox: Mailbox<ControlRequest>
    let explainer: Explainer

    private var requests: [ControlRequest] = []

    init(
        _ basics: Basics, inspector: Inspector, catalog: Catalog, ledger: TaskLedger, hosting: ServiceHosting,
        attempts: Attempts, sessions: Sessions, mailbox: Mailbox<ControlRequest>
    ) {
        tables = basics.tables
        telemetry = basics.telemetry
        objects = basics.objects
        self.inspector = inspector
        self.catalog = catalog
        self.hosting = hosting
        self.sessions = sessions
        self.mailbox = mailbox
        explainer = Explainer(
            basics, inspector: inspector, catalog: catalog, ledger: ledger, attempts: attempts)
        hosting.host.describePools = { [weak explainer] in explainer?.describePools(for: $0) ?? [] }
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
