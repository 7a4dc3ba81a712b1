import TaskModel

/// What gossip needs to know of a scheduler.
package struct Standing: Sendable {
    /// 0 unless it leads.
    package let epoch: UInt64
    /// For each of the workers that has a session, whether it has missed two heartbeats.
    package var isSilent: [UInt64: Bool] = [:]
}

extension SchedulerControl {
    package func standing(of processTokens: Set<UInt64>) async throws(ControlError) -> Standing {
        try await askAnyRole { desk in
            var standing = Standing(
                epoch: desk.leadership.isLeader ? UInt64(desk.leadership.epoch.rawValue) : 0)
            for worker in processTokens.isEmpty ? [] : desk.peers.allWorkers() {
                guard let token = worker.processToken, processTokens.contains(token) else { continue }
                // A worker that has rejoined has two sessions for a while.
                let isSilent = desk.inspector.liveness(worker.lastHeard) == .silent
                standing.isSilent[token] = isSilent && standing.isSilent[token] != false
            }
            return .success(standing)
        }
    }
}
