import Services

/// What stands in at most one line at a time.
class Waiting {
    /// It decides between equal times.
    let number: Int64
    fileprivate(set) var time: Microseconds = 0
    fileprivate var place = 0
    fileprivate weak var line: WaitingLine?

    init(number: Int64) { self.number = number }

    func isIn(_ line: WaitingLine) -> Bool { self.line === line }

    func leaveLine() { line?.remove(self) }

    fileprivate func precedes(_ other: Waiting) -> Bool { (time, number) < (other.time, other.number) }
}

/// A binary heap whose members know their places. So a job that is cancelled a year before its time leaves
/// nothing behind.
final class WaitingLine {
    private var members: [Waiting] = []

    var first: Waiting? { members.first }
    var count: Int { members.count }

    /// It leaves the line in which it was.
    func put(_ member: Waiting, at time: Microseconds) {
        member.leaveLine()
        (member.time, member.place, member.line) = (time, members.count, self)
        members.append(member)
        settle(member)
    }

    fileprivate func remove(_ member: Waiting) {
        let last = members.removeLast()
        member.line = nil
        guard last !== member else { return }
        (members[member.place], last.place) = (last, member.place)
        settle(last)
    }

    private func settle(_ member: Waiting) {
        while member.place > 0, member.precedes(members[(member.place - 1) / 2]) {
            exchange(member, members[(member.place - 1) / 2])
        }
        while 2 * member.place + 1 < members.count {
            var child = 2 * member.place + 1
            if child + 1 < members.count, members[child + 1].precedes(members[child]) { child += 1 }
            guard members[child].precedes(member) else { return }
            exchange(member, members[child])
        }
    }

    private func exchange(_ one: Waiting, _ other: Waiting) {
        members.swapAt(one.place, other.place)
        (one.place, other.place) = (other.place, one.place)
    }
}
