package import MonitorState
internal import SchedulerCore
package import SchedulerServer
internal import TaskModel
package import Wire

package struct WorkersReport: Codable, Sendable {
    package struct Worker: Codable, Sendable {
        /// `name` is unique, as in the labels of metrics.
        package let id, name, host, state, labels: String
        package let python: String?
        package let slots, busySlots, running, queued: Int
        package let residentBytes: UInt64
        package let connectedUs: Microseconds
        package let resources: [ResourceUse]
        package let usage: NodeUsage?
        /// Why it gets no new tasks for now.
        package let paused: [String]

        init(_ node: NodeStatus, name: String) {
            (id, self.name, host, state) = (node.session.description, name, node.host, node.state.rawValue)
            (labels, python) = (node.labels, node.python)
            (slots, busySlots, running, queued) = (node.slots, node.busySlots, node.running, node.queued)
            (residentBytes, connectedUs) = (node.residentBytes, node.connectedFor.microseconds)
            (usage, paused) = (node.usage, node.pauses.texts)
            resources = node.resources
        }
    }

    package let workers: [Worker]
    package let lost: [LostWorker]

    init(_ sample: ClusterSample, _ roster: WorkerRoster) {
        let names = roster.labels
        let listed = Set(sample.workers.map(\.session.description))
        lost = roster.lost.filter { !listed.contains($0.id) }
        workers = sample.workers.map { Worker($0, name: names[$0.session] ?? $0.name) }.sorted {
            $0.name < $1.name
        }
    }
}
