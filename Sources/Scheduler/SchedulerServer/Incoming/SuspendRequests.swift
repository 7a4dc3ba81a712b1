// Answers the clients that suspend or resume their tasks; see `Suspensions.swift` of the core. The answer is
// a promise that the next scheduler has to keep too, so it waits for the store.

import SchedulerCore
import SessionTransport
import TaskModel
import Wire

final class SuspendRequests: Part {
    let tables: Tables

    /// The latest request of each client, and the last fact of the turn in which it came.
    private var open: [(client: ClientPeer, request: UInt64, fact: UInt64?)] = []

    init(_ tables: Tables) { self.tables = tables }

    func take(_ request: UInt64, upTo sequence: UInt64, from client: ClientPeer) {
        absorb(.suspendRequested(client.handle, upTo: sequence))
        open.removeAll { $0.client === client }
        open.append((client, request, nil))
    }

    /// Call it when all actions of the turn have been performed.
    func answerRecorded() {
        if open.isEmpty { return }
        for index in open.indices where open[index].fact == nil { open[index].fact = state.lastNumber }
        while let (client, request, fact) = open.first, fact ?? .max <= state.toldUpTo {
            open.removeFirst()
            guard client.transport != nil, !client.isClosed else { continue }
            let (unbegun, begun) = core.suspendedTasks(of: client.handle)
            client.link.write(.suspended, request, .array([Self.ranges(unbegun), Self.ranges(begun)]))
        }
    }

    private static func ranges(_ sequences: [UInt64]) -> NeutralValue {
        .array(sequences.runs.map { .array([.int(Int64($0.first)), .int(Int64($0.count))]) })
    }
}
