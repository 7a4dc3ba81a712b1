import TaskModel

/// The readers of the event stream. Each one has its own bounded buffer.
struct Watchers {
    private var continuations: [AsyncStream<ClusterEvent>.Continuation] = []
    private var number: UInt64 = 0

    var areWatching: Bool { !continuations.isEmpty }

    /// Nil if there are too many watchers.
    mutating func add() -> AsyncStream<ClusterEvent>? {
        guard continuations.count < Limits.controlWatchersMax else { return nil }
        let (stream, continuation) = AsyncStream<ClusterEvent>.makeStream(
            bufferingPolicy: .bufferingNewest(Limits.controlEventsMax))
        continuations.append(continuation)
        return stream
    }

    mutating func publish(_ kind: ClusterEvent.Kind, at: Interval) {
        number += 1
        let event = ClusterEvent(number: number, at: at, kind: kind)
        continuations.removeAll { continuation in
            switch continuation.yield(event) {
            case .enqueued, .dropped: false
            case .terminated: true
            @unknown default: false
            }
        }
    }

    mutating func finish() {
        for continuation in continuations { continuation.finish() }
        continuations.removeAll()
    }
}
