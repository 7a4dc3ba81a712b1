// The monitor's requests to the loop.

import SchedulerCore
import StateStore
package import TaskModel
package import Wire

extension Limits {
    /// How long an operator's call of a service waits before it asks whether the state can be stored.
    package static let storeTroublePatience = Interval.seconds(2)
}

extension ControlError {
    package static func unrecorded(because trouble: String) -> ControlError {
        .failed(
            "the scheduler cannot store its state: \(trouble). It answers, and stores the changes that were "
                + "asked for, as soon as it can")
    }
}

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
        let answer = try await call(service, verb: verb)
        if case .array(let rows) = answer { return rows }
        // A service refuses listings while the state cannot be stored, and the message says why.
        if let message = answer["message"]?.string { throw .failed(message) }
        throw .standby
    }

    /// The value of one call of a service, or the map of its error.
    package func call(
        _ service: String, verb: String, name: String = "", arguments: NeutralValue = .null
    ) async throws(ControlError) -> NeutralValue {
        let guest = try await guest()
        try await guest.send(
            ServiceCall(request: 1, service: service, verb: verb, name: name, arguments: arguments))
        let answer = await withTaskGroup(of: Result<NeutralValue, ControlError>.self) { tasks in
            tasks.addTask {
                for await reply in guest.replies { return .success(reply.value) }
                return .failure(.standby)
            }
            tasks.addTask { .failure(await self.waitForTroubleOfStore()) }
            defer { tasks.cancelAll() }
            return await tasks.next() ?? .failure(.stopped)
        }
        await guest.close()
        return try answer.get()
    }

    /// A reply waits until all earlier changes are stored, which on a full disk they may never be.
    private func waitForTroubleOfStore() async -> ControlError {
        while (try? await Task.sleep(for: .nanoseconds(Limits.storeTroublePatience.nanoseconds))) != nil {
            if let trouble = try? await askAnyRole({ .success($0.leadership.trouble) }) {
                return .unrecorded(because: trouble)
            }
        }
        return .stopped
    }
}
