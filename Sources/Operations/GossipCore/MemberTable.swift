// All members that one of them knows, itself included. A member keeps its row until it is forgotten, so
// another one can read the table page by page while it changes.

package import TaskModel

package struct MemberTable: Sendable {
    /// The rows of those that are alive or suspected.
    private(set) var live: [Int] = []
    /// The rows of the others, oldest first.
    private(set) var gone: [Int] = []
    /// Equal for two tables with the same live members and profiles. It leaves out incarnations, which
    /// change all the time on a lossy network.
    private(set) var digest: UInt64 = 0

    private var rows: [MemberID: Int] = [:]
    private var free: [Int] = []
    private var claims = Chunks<(claim: Claim, since: Instant)>()
    private var profiles = Chunks<Profile>()

    package init(_ members: [Member] = []) {
        for member in members { _ = add(member, now: .origin) }
    }

    package var liveCount: Int { live.count }

    /// Each with the time at which it got its state.
    package var all: [(member: Member, since: Instant)] { (live + gone).map { (member($0), since($0)) } }

    package subscript(id: MemberID) -> Member? { rows[id].map(member) }

    var rowCount: Int { claims.count }
    func row(of id: MemberID) -> Int? { rows[id] }
    func isUsed(_ row: Int) -> Bool { rows[claim(row).member] == row }
    func claim(_ row: Int) -> Claim { claims[row].claim }
    func since(_ row: Int) -> Instant { claims[row].since }
    func profile(_ row: Int) -> Profile { profiles[row] }
    func endpoint(_ row: Int) -> Endpoint { profiles[row].endpoint }
    func member(_ row: Int) -> Member { Member(claim(row), profile(row)) }

    /// Adds a member that is not gone, and returns its row.
    mutating func add(_ member: Member, now: Instant) -> Int {
        let row = free.popLast() ?? rowCount
        claims.put((member.claim, now), at: row)
        profiles.put(member.profile, at: row)
        rows[member.claim.member] = row
        live.append(row)
        toggleInDigest(row)
        return row
    }

    mutating func set(_ new: Claim, at row: Int, now: Instant) {
        let old = claim(row).state
        toggleInDigest(row)
        claims.put((new, old == new.state ? since(row) : now), at: row)
        toggleInDigest(row)
        if new.state.isGone, !old.isGone {
            live.removeAll { $0 == row }
            gone.append(row)
        } else if old.isGone, !new.state.isGone {
            gone.removeAll { $0 == row }
            live.append(row)
        }
    }

    mutating func set(_ profile: Profile, at row: Int) {
        toggleInDigest(row)
        profiles.put(profile, at: row)
        toggleInDigest(row)
    }

    mutating func forgetOldestGone() {
        let row = gone.removeFirst()
        rows[claim(row).member] = nil
        free.append(row)
    }

    private mutating func toggleInDigest(_ row: Int) {
        if claim(row).state.isGone { return }
        digest ^= mix(mix(claim(row).member) &+ UInt64(profiles[row].revision))
    }
}

/// An array whose copies share the parts that have not changed. The server keeps a copy of the table for
/// other threads, and a simulation has one for each of 10,000 members.
private struct Chunks<Element: Sendable>: Sendable {
    private static var size: Int { 64 }
    private var chunks: [[Element]] = []
    private(set) var count = 0

    subscript(index: Int) -> Element { chunks[index / Self.size][index % Self.size] }

    /// Replaces an element, or appends one.
    mutating func put(_ element: Element, at index: Int) {
        if index < count {
            chunks[index / Self.size][index % Self.size] = element
            return
        }
        if count % Self.size == 0 { chunks.append([]) }
        chunks[count / Self.size].append(element)
        count += 1
    }
}
