// The search for the scheduler that leads. A peer has a list of addresses and tries one at a time, in
// rounds. Within a round it goes on at once, and it pauses between rounds. A round begins at the address
// after the one that was last in use.
//
// A paused scheduler accepts connections and never answers, so a hello has little time. That time grows,
// because a distant leader needs more: quickly while nobody answers at all, and slowly while others do.

package import TaskModel

extension Limits {
    /// While a standby answers, the time for a hello doubles only after so many rounds. They last longer
    /// than the default lease of a leader, so a paused leader stays cheap until it is replaced.
    static let searchRoundsPerDoubling = 16
}

/// Which address the connecting side uses, and what it has learnt about the others. It outlives sessions.
package struct LeaderSearch: Hashable, Sendable, BitwiseCopyable {
    /// The number of addresses.
    package private(set) var count: Int
    /// The position of the address that is in use, or is tried next.
    package private(set) var place = 0
    /// Whether the last welcome named a durability.
    package internal(set) var isDurable = false
    /// Whether the owner opens the next link under the same id if the cluster is durable, as a client does.
    package let keepsID: Bool

    /// The addresses that have failed in this round.
    private var tried = 0
    private var roundHasAnswer = false
    private var roundHasTimeout = false
    /// The rounds in which a hello timed out: all of them, and the latest ones without any answer.
    private var slowRounds = 0
    private var silentRounds = 0
    private var oldEpochSince = Instant.distantFuture

    /// - Parameter count: The number of addresses, at least 1.
    package init(addresses count: Int = 1, keepsID: Bool = false) {
        precondition(count >= 1, "a search needs an address")
        self.count = count
        self.keepsID = keepsID
    }

    /// Whether another leader is expected soon, so that delays stay short.
    package var isQuick: Bool { isDurable || count > 1 }

    /// How long to wait for the answer to a hello, at most `longest`.
    func timeout(atMost longest: Interval) -> Interval {
        guard count > 1 else { return longest }
        let doublings = max(silentRounds, slowRounds / Limits.searchRoundsPerDoubling)
        return min(Limits.searchTimeoutMin * (1 << Int64(min(doublings, 16))), longest)
    }

    mutating func restart(addresses count: Int) {
        (self.count, place) = (count, 0)
        beginRound()
    }

    mutating func timedOut() { roundHasTimeout = true }

    /// A scheduler has said that it does not lead. Returns true if the known epoch is to be forgotten.
    mutating func turnedAway(isEpochOld: Bool, now: Instant) -> Bool {
        roundHasAnswer = true
        guard isEpochOld else { return false }
        oldEpochSince = min(oldEpochSince, now)
        guard now >= oldEpochSince + Limits.oldEpochPatience else { return false }
        oldEpochSince = .distantFuture
        return true
    }

    /// Goes on to the next address. Returns true if this ends a round.
    mutating func advance() -> Bool {
        place = (place + 1) % count
        tried += 1
        guard tried == count else { return false }
        if roundHasTimeout { slowRounds += 1 }
        if roundHasAnswer { silentRounds = 0 } else if roundHasTimeout { silentRounds += 1 }
        beginRound()
        return true
    }

    /// The leader has answered. The time for a hello is kept until a session is established, because a
    /// refusal is followed by another hello to the same address.
    mutating func found(isEstablished: Bool) {
        beginRound()
        oldEpochSince = .distantFuture
        guard isEstablished else { return }
        slowRounds = 0
        silentRounds = 0
    }

    private mutating func beginRound() {
        tried = 0
        roundHasAnswer = false
        roundHasTimeout = false
    }
}

extension Session {
    /// Connecting side: a new session that goes on with this one's search, at the same address, and knows
    /// the same epoch. It still has to be opened.
    package func successor(_ id: SessionID, policy: SessionPolicy, now: Instant) -> Session {
        Session(id, side: .connecting, epoch: epoch, policy: policy, search: search, now: now)
    }

    /// Whether a hello waits for its answer.
    package var isGreeting: Bool { if case .greeting = phase { true } else { false } }

    mutating func notLeader(_ isEpochOld: Bool, _ now: Instant, _ actions: inout [SessionAction]) {
        guard side == .connecting, isGreeting || phase == .established else { return }
        if search.turnedAway(isEpochOld: isEpochOld, now: now) { epoch = Epoch(0) }
        retreat(now, &actions)
    }

    /// A durable cluster has welcomed this id to another link than the one that this side knows.
    mutating func meetNewLeader(_ epoch: Epoch, _ actions: inout [SessionAction]) {
        // A goodbye only counts in the leader's epoch. It would end the restored session of a client.
        self.epoch = epoch
        if !search.keepsID { actions.append(.sendGoodbye) }
        actions.append(.disconnect)
        end(.forgotten, &actions)
    }
}
