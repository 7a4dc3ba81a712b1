package import MonitorState
internal import SchedulerServer
internal import TaskModel

extension Limits {
    /// Lost workers that are listed. Each stays as long as its curves and its bars.
    static let listedLostWorkersMax = 100
}

/// A worker that has ended without leaving in order.
package struct LostWorker: Codable, Sendable {
    package let id, name, host: String
    package let lostUs: Microseconds
}

/// Remembers of workers what one sample cannot tell.
struct WorkerRoster {
    /// The names in labels, which must differ; workers on one machine have the same name by default. Each
    /// keeps its own, or it would continue the curves of a namesake that is lost.
    private(set) var labels: [SessionID: String] = [:]
    /// The latest first.
    private(set) var lost: [LostWorker] = []
    /// The news of a loss may come after the first sample that lacks the worker.
    private var seen: [SessionID: (label: String, host: String, at: Microseconds)] = [:]

    mutating func update(_ workers: [NodeStatus], now: Microseconds) {
        let connected = Set(workers.map(\.session))
        labels = labels.filter { connected.contains($0.key) }
        var taken = Set(labels.values).union(["scheduler", ""])
        for worker in workers.sorted(by: { $0.connectedFor > $1.connectedFor }) {
            let (id, name) = (worker.session, worker.name)
            let label = labels[id] ?? (taken.insert(name).inserted ? name : "\(name) [\(id)]")
            (labels[id], seen[id]) = (label, (label, worker.host, now))
        }
        seen = seen.filter { now - $0.value.at < .minute }
        lost.removeAll {
            now - $0.lostUs > Limits.streamSpan || SessionID($0.id).map(connected.contains) == true
        }
    }

    mutating func noteLoss(of id: SessionID, named name: String, now: Microseconds) {
        let worker = LostWorker(
            id: id.description, name: seen[id]?.label ?? name, host: seen[id]?.host ?? "", lostUs: now)
        lost = [worker] + lost.prefix(Limits.listedLostWorkersMax - 1)
    }
}
