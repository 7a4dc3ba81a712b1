// A leader writes in *rounds*, one at a time. A round is one pipeline: the commits that have arrived during
// the round before, some parts of a snapshot, and WAIT. So commits are grouped by themselves under load, and
// a snapshot does not hold them up. A round that fails is sent again unchanged.

internal import TaskModel

/// Plans the writes of one term.
struct Writer {
    struct Round {
        var commands: [Command] = []
        /// How many commits of this term, and how many parts of the log, are stored after this round.
        var commits: UInt64 = 0
        var parts: Int64 = 0
        /// The size of its parts of the log, or of the snapshot if those are larger.
        var bytes = 0
        /// The snapshot that this round completes.
        var adopted: (serial: Int, base: Int64)?
    }

    private struct Draft {
        let serial: Int
        /// How many commits of this term it replaces.
        let replaces: UInt64
        var cutter: PartCutter
        var parts: Int64 = 0
        var size: Int64 = 0
        /// The parts and the bytes of the log up to the last of these commits, once it has been cut.
        var base: (parts: Int64, bytes: Int64)?
    }

    let term: String
    var size = RoundSize()
    private let scripts: Scripts
    private var cutter: PartCutter
    private var parts: Int64
    private var bytes: Int64
    private var draft: Draft?

    init(term: String, scripts: Scripts, parts: Int64, bytes: Int64) {
        self.term = term
        self.scripts = scripts
        self.parts = parts
        self.bytes = bytes
        cutter = PartCutter(term: term)
    }

    var isIdle: Bool { cutter.isEmpty && draft == nil }

    mutating func add(_ order: Mailbox.Order) {
        switch order {
        case .append(let commit): cutter.add(commit)
        case .replace(let commits, let serial):
            var snapshot = PartCutter(term: term)
            for commit in commits where !commit.isEmpty { snapshot.add(commit) }
            draft = Draft(serial: serial, replaces: cutter.added, cutter: snapshot)
        }
    }

    mutating func nextRound() -> Round {
        var round = Round()
        let index = parts
        var cut: [[UInt8]] = []
        var draft = self.draft.take()
        while true {
            if var reached = draft, reached.base == nil, reached.replaces == cutter.finished {
                reached.base = (parts, bytes)
                draft = reached
            }
            guard !cutter.isEmpty, round.bytes < size.bytes else { break }
            // Readers of the snapshot go on at its base, so a part must end there.
            let part = cutter.cut(
                limit: draft?.base == nil ? draft?.replaces ?? .max : .max, room: size.bytes - round.bytes)
            round.bytes += part.count
            parts += 1
            bytes += Int64(part.count)
            cut.append(part)
        }
        round.commands = [scripts.append(term: term, index: index, parts: cut)]
        (round.commits, round.parts) = (cutter.finished, parts)
        if var draft = draft.take(), !advance(&draft, in: &round) { self.draft = draft }
        return round
    }

    /// Adds the next parts of the snapshot to the round. True if they complete it.
    private func advance(_ draft: inout Draft, in round: inout Round) -> Bool {
        var cut: [[UInt8]] = []
        var taken = 0
        // Even an empty snapshot has a part, because Redis has no empty lists.
        while taken < size.bytes, !draft.cutter.isEmpty || draft.size == 0 {
            let part = draft.cutter.cut(room: size.bytes - taken)
            taken += part.count
            draft.size += Int64(part.count)
            cut.append(part)
        }
        round.bytes = max(round.bytes, taken)
        round.commands.append(scripts.draft(term: term, serial: draft.serial, index: draft.parts, parts: cut))
        draft.parts += Int64(cut.count)
        guard draft.cutter.isEmpty, let base = draft.base else { return false }
        round.commands.append(
            scripts.adopt(
                term: term, serial: draft.serial, parts: draft.parts, base: base.parts, baseBytes: base.bytes,
                size: draft.size))
        round.adopted = (draft.serial, base.parts)
        return true
    }
}
