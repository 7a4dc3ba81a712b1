internal import Posix
internal import Synchronization

/// A segment that many tasks need. The executor keeps it until the worker tells it to forget it, and passes
/// one mapping from task to task, so that its pages do not fault again for each.
final class KeptSegment: Sendable {
    private struct State {
        /// A mapping without changes, to which nothing else refers.
        var spare: SegmentMapping?
        var wantsSpare = false
    }

    let count: Int
    /// Nil if the process had no descriptor left for it.
    private let file: PassedSegment?
    private let state = Mutex(State())

    init(_ file: PassedSegment?, count: Int) {
        self.file = file
        self.count = count
    }

    /// A mapping that nobody else uses; nil if there is no memory for it.
    func lend() -> SegmentMapping? {
        let spare = state.withLock { state in
            state.wantsSpare = true
            return state.spare.take()
        }
        guard let mapping = spare ?? file?.map(), mapping.count == count else { return nil }
        return mapping
    }

    /// Takes a mapping whose memory is no longer referred to. Any thread may call this.
    func takeBack(_ mapping: SegmentMapping) {
        state.withLock { state in
            if state.wantsSpare, state.spare == nil, mapping.revert() { state.spare = mapping }
        }
    }

    /// Keeps no mapping until the next `lend`.
    func dropSpare() { state.withLock { $0 = State() } }
}

/// The kept segments of the most recent work. Only they have a spare mapping, because mapped pages count as
/// resident memory, and therefore towards the memory limit of a task.
struct MappedSegments {
    private var segments: [KeptSegment] = []

    /// Maps the kept segments of work that is about to begin.
    mutating func prepare(_ work: Work) {
        let attachments: [Attachment]
        switch work {
        case .attempt(let attempt): attachments = attempt.record.attachments
        case .function(let function): attachments = function.record.attachments
        case .setup(let setup): attachments = setup.record.attachments
        case .forgetSession, .forgetFunction, .devices, .hostEnds, .shutdown: return
        }
        if attachments.isEmpty, segments.isEmpty { return }
        let needed = attachments.compactMap { $0.mapKeptSegment() }
        for segment in segments where !needed.contains(where: { $0 === segment }) { segment.dropSpare() }
        segments = needed
    }

    mutating func release() {
        for segment in segments { segment.dropSpare() }
        segments = []
    }
}
