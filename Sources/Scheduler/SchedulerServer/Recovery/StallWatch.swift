// A trouble of the store that lasts is a stall. Nothing can be confirmed then, so clients get errors with the
// reason instead of waiting without a word: for new tasks, for `flush`, and for calls (see `Stalls.swift`).
// Tasks that were submitted before go on when the store works again.

import Services
import SessionTransport
import StateStore
import TaskModel
import Wire

final class StallWatch: Part {
    let tables: Tables
    private let hosting: ServiceHosting

    /// When the clients are told next.
    private(set) var due = Instant.distantFuture
    private var warnedClients: Set<SessionID> = []

    init(_ tables: Tables, hosting: ServiceHosting) {
        self.tables = tables
        self.hosting = hosting
    }

    /// Call it in each turn of a leader, when the events of the store have been taken.
    func tend() {
        guard let trouble = leadership.trouble, let patience = configuration.storePatience else {
            if due == .distantFuture { return }
            due = .distantFuture
            warnedClients = []
            return note(stall: nil)
        }
        // A leader that has lost its store is deposed within its lease, and another one may serve.
        if due == .distantFuture { due = now + patience + (state.store.lease ?? .zero) }
        guard now >= due else { return }
        due = now + patience
        note(stall: trouble)
        let text = Array("the state cannot be stored: \(trouble)".utf8)
        for client in peers.allClients() where client.transport != nil && !client.isInsideTask {
            if warnedClients.insert(client.about.session).inserted {
                client.link.write(ServiceMessage(service: "warnings", text))
            }
            client.link.write(ServiceMessage(service: "state", text))
        }
    }

    private func note(stall: String?) {
        leadership.note(stall: stall)
        hosting.host.note(stall: stall)
    }
}
