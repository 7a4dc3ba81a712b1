import ObjectCore
import ObjectStore
import TaskModel

/// Keeps the calls of an actor in order while some of them wait for the store. Each has a claim.
struct HeldBackGuests {
    /// By host, the oldest first.
    private var claims: [AttemptID: [ClaimID]] = [:]
    private var isReady: [ClaimID: Bool] = [:]

    func has(guestsOf host: AttemptID) -> Bool { !claims.isEmpty && claims[host] != nil }

    mutating func add(_ claim: ClaimID, of host: AttemptID) {
        claims[host, default: []].append(claim)
        isReady[claim] = false
    }

    /// Returns false if the claim is not that of such a call.
    mutating func noteReady(_ claim: ClaimID) -> Bool {
        guard !isReady.isEmpty, isReady[claim] != nil else { return false }
        isReady[claim] = true
        return true
    }

    /// The oldest call that is ready and has none before it.
    func next() -> ClaimID? {
        guard !claims.isEmpty else { return nil }
        let ready = claims.values.lazy.compactMap(\.first).filter { isReady[$0] == true }
        return ready.min { $0.rawValue < $1.rawValue }
    }

    mutating func remove(_ claim: ClaimID, of host: AttemptID) {
        guard isReady.removeValue(forKey: claim) != nil else { return }
        claims[host]?.removeAll { $0 == claim }
        if claims[host]?.isEmpty == true { claims[host] = nil }
    }
}
