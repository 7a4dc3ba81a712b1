// The monitor's requests to the loop.

package import SchedulerCore
import StateStore
package import TaskModel
package import Wire

/// The state of a scheduler in one turn.
package struct ClusterSample: Sendable {
    package let status: ClusterStatus
    package let isLeader: Bool
    package let durability: Durability
    /// Nil if the store does not count it.
    package let stateBytes: Int?
    package let workers: [NodeStatus]
    package let backends: [(name: String, snapshot: BackendSnapshot)]
}

/// A change of an alert, for the event stream.
package struct AlertEvent: Hashable, Sendable {
    package let rule: String
    package let severity: String
    package let isResolved: Bool
    package let text: String

    package init(rule: String, severity: String, isResolved: Bool, text: String) {
        (self.rule, self.severity, self.isResolved, self.text) = (rule, severity, isResolved, text)
    }
}

extension SchedulerControl {
    package func sample() async throws(ControlError) -> ClusterSample {
        try await askAnyRole { loop in
            var backends: [(name: String, snapshot: BackendSnapshot)] = []
            for backend in loop.core.backendSnapshots() {
                backends.append((loop.backends.name(backend.backend), backend))
            }
            return .success(
                ClusterSample(
                    status: loop.clusterStatus(), isLeader: loop.isLeader,
                    durability: loop.state.store.durability, stateBytes: loop.state.store.storedBytes,
                    workers: loop.workerNodes(), backends: loop.isLeader ? backends : []))
        }
    }

    /// What has happened to tasks since the last call. There may be only one caller.
    package func taskNews() async throws(ControlError) -> TaskNews {
        try await askAnyRole { loop in
            // A standby only repeats what its leader has counted.
            guard loop.isLeader else { return .success(TaskNews()) }
            let feed = loop.feed ?? TaskFeed(of: loop)
            loop.feed = feed
            for worker in loop.peers.allWorkers() { feed.note(worker, isLost: false) }
            return .success(feed.take(loop.core))
        }
    }

    package func publish(_ alert: AlertEvent) async throws(ControlError) {
        try await askAnyRole { loop in .success(loop.publish(.alert(alert))) }
    }

    /// The answer of a service to `list`. It waits until earlier changes are stored. A host that nobody has
    /// used is not woken for it.
    package func listing(of service: String, verb: String = "list") async throws(ControlError)
        -> [NeutralValue]
    {
        guard try await ask({ .success($0.hosting.isInUse) }) else { return [] }
        let guest = try await guest()
        try await guest.send(ServiceCall(request: 1, service: service, verb: verb))
        let reply = await guest.replies.first { _ in true }
        await guest.close()
        guard case .array(let rows)? = reply?.value else { throw .standby }
        return rows
    }
}

extension TaskFeed {
    /// Begins with the tasks that the scheduler has already.
    convenience init(of loop: borrowing SchedulerLoop) {
        self.init()
        var (next, page) = (UInt32?.some(0), [TaskSnapshot]())
        while let row = next {
            next = loop.core.tasks(from: row, limit: Limits.listedRowsMax, into: &page)
            for task in page where loop.tasks.holds(task.task) && !task.isConversion {
                opened(task.task, named: loop.displayName(of: loop.tasks[task.task]))
                guard task.started, let handle = task.worker, let worker = loop.peers.worker(handle) else {
                    continue
                }
                let attempt = AttemptID(task: task.id, number: task.attempt)
                started(task.task, attempt, on: worker.about.session, at: task.since)
            }
        }
    }
}
