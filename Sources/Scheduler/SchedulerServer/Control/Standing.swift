import Posix
import StateStore
import TaskModel

extension Limits {
    /// A scheduler counts as a standby when another one has kept the lead for a lease and this long. So one
    /// that replaces a process that was just stopped or killed does not.
    static let standbyGrace = Interval.seconds(2)
    static let roleCheckInterval = Interval.milliseconds(20)
}

/// What gossip needs to know of a scheduler.
package struct Standing: Sendable {
    /// 0 unless it leads.
    package let epoch: UInt64
    /// For each of the workers that has a session, whether it has missed two heartbeats.
    package var isSilent: [UInt64: Bool] = [:]
}

extension SchedulerControl {
    /// Whether another scheduler leads.
    /// - Parameter waits: whether to wait until that is clear, or until this one leads.
    package func isStandby(waits: Bool) async throws -> Bool {
        var clearAt: Instant?
        while true {
            do throws(ControlError) {
                let role = try await askAnyRole { .success(Role($0)) }
                if role.leads || !waits { return role.follows }
                let now = MonotonicClock.now
                clearAt = role.follows ? clearAt ?? now + role.lease + Limits.standbyGrace : nil
                if let clearAt, now >= clearAt { return true }
            } catch {
                guard error == .busy else { throw error }
            }
            try await Task.sleep(for: .nanoseconds(Limits.roleCheckInterval.nanoseconds))
        }
    }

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

/// A scheduler neither leads nor follows while it reads its state, or cannot reach Redis.
private struct Role: Sendable {
    let leads: Bool
    let follows: Bool
    let lease: Interval

    init(_ desk: ControlDesk) {
        let store = desk.tables.state.store
        leads = desk.leadership.isLeader
        // A journal reports the lock of another process as its trouble.
        follows = !leads && (store.lease == nil ? desk.leadership.trouble != nil : store.isLeasedToOther)
        lease = store.lease ?? .zero
    }
}
