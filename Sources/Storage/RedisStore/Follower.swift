// A standby reads the snapshot, if there is one, and then the log from the snapshot's base. It stays in the
// log as long as its position exists there, whatever snapshots the leader makes. Otherwise it starts again.

internal import StateStore
internal import TaskModel

/// The next part to read.
enum Position: Equatable {
    /// `term` has written or read all parts before `index`. It is empty at the beginning.
    case log(term: String, index: Int64)
    case snapshot(name: String, index: Int64, author: String, base: Int64)
}

/// Turns the replies of the script `read` into events.
struct Follower {
    struct Progress {
        var events: [StateEvent] = []
        let epoch: Int64
        /// How long the lease of another scheduler lasts.
        let remaining: Interval
        var isAtEnd = false
    }

    private(set) var position = Position.log(term: "", index: 0)
    private var joiner = PartJoiner()
    private var hasRead = false

    /// Nil if the reply or a part is malformed.
    mutating func absorb(_ answer: Answer) -> Progress? {
        guard let epoch = answer.number(0), let remaining = answer.number(1) else { return nil }
        var progress = Progress(epoch: epoch, remaining: .milliseconds(remaining))
        if answer.word == "gone" {
            guard let name = answer.text(2), let author = answer.text(3), let base = answer.number(4) else {
                return nil
            }
            if hasRead { progress.events = [.reset] }
            self = Follower()
            if !name.isEmpty { position = .snapshot(name: name, index: 0, author: author, base: base) }
            return progress
        }
        guard let left = answer.number(2) else { return nil }
        var commits: [[UInt8]] = []
        for value in answer.values.dropFirst(3) {
            guard case .bytes(let part) = value, joiner.join(part, into: &commits) else { return nil }
        }
        let count = Int64(answer.values.count - 3)
        switch position {
        case .log(_, let index):
            if count > 0 { position = .log(term: joiner.term, index: index + count) }
            progress.isAtEnd = left == 0
        case .snapshot(_, _, let author, let base) where left == 0: position = .log(term: author, index: base)
        case .snapshot(let name, let index, let author, let base):
            position = .snapshot(name: name, index: index + count, author: author, base: base)
        }
        hasRead = hasRead || !commits.isEmpty
        progress.events = commits.map(StateEvent.read)
        return progress
    }
}
