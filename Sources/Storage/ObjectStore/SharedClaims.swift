import ObjectCore
import TaskModel

/// Lets attempts that read the same objects use one claim. A claim costs as much as a small task.
struct SharedClaims {
    /// The latest claim without room for a result, until it ends.
    private var latest: (claim: ClaimID, objects: [SizedObject])?
    private var isLatestReady = false
    /// How many have joined a claim, and not left it.
    private var joined: [(claim: ClaimID, count: Int)] = []

    mutating func requested(_ claim: ClaimID, for objects: [SizedObject]) {
        latest = (claim, objects)
        isLatestReady = false
    }

    mutating func becameReady(_ claim: ClaimID) {
        if latest?.claim == claim { isLatestReady = true }
    }

    mutating func join(_ objects: [SizedObject]) -> ClaimID? {
        guard isLatestReady, let latest, latest.objects == objects else { return nil }
        if joined.last?.claim != latest.claim { joined.append((latest.claim, 0)) }
        joined[joined.count - 1].count += 1
        return latest.claim
    }

    /// Returns whether this was the last user of the claim.
    mutating func leave(_ claim: ClaimID) -> Bool {
        guard let position = joined.firstIndex(where: { $0.claim == claim }) else {
            if latest?.claim == claim { latest = nil }
            return true
        }
        joined[position].count -= 1
        if joined[position].count == 0 { joined.remove(at: position) }
        return false
    }

    mutating func stopJoining() { latest = nil }
}
