// The monitor's requests to the loop.

import SchedulerCore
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
    package let backends: [BackendStatus]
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
        try await askAnyRole { .success($0.inspector.sample()) }
    }

    /// What has happened to tasks since the last call. There may be only one caller.
    package func taskNews() async throws(ControlError) -> TaskNews {
        try await askAnyRole { desk in
            // A standby only repeats what its leader has counted.
            guard desk.leadership.isLeader else { return .success(TaskNews()) }
            let feed = desk.telemetry.openFeed()
            for worker in desk.peers.allWorkers() { feed.note(worker, isLost: false) }
            return .success(feed.take(desk.core))
        }
    }

    package func publish(_ alert: AlertEvent) async throws(ControlError) {
        try await askAnyRole { desk in .success(desk.telemetry.publish(.alert(alert))) }
    }

    /// The answer of a service to `list`. It waits until earlier changes are stored. A host that nobody has
    /// used is not woken for it.
    package func listing(of service: String, verb: String = "list") async throws(ControlError)
        -> [NeutralValue]
    {
        guard try await ask({ .success($0.hosting.isInUse) }) else { return [] }
        guard case .array(let rows) = try await call(service, verb: verb) else { throw .standby }
        return rows
    }

    /// The value of one call of a service, or the map of its error.
    package func call(
        _ service: String, verb: String, name: String = "", arguments: NeutralValue = .null
    ) async throws(ControlError) -> NeutralValue {
        let guest = try await guest()
        try await guest.send(
            ServiceCall(request: 1, service: service, verb: verb, name: name, arguments: arguments))
        let reply = await guest.replies.first { _ in true }
        await guest.close()
        guard let reply else { throw .standby }
        return reply.value
    }
}
