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
        try await askAnyRole { loop in
            var standing = Standing(epoch: loop.isLeader ? UInt64(loop.leadership.epoch.rawValue) : 0)
            for worker in processTokens.isEmpty ? [] : loop.peers.allWorkers() {
                guard let token = worker.processToken, processTokens.contains(token) else { continue }
                // A worker that has rejoined has two sessions for a while.
                let isSilent = loop.now - worker.lastHeard > Limits.heartbeatInterval * 2
                standing.isSilent[token] = isSilent && standing.isSilent[token] != false
            }
            return .success(standing)
        }
    }
}
