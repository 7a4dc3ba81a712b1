import SessionCore
import TaskModel

extension SplitMix64 {
    mutating func happens(_ probability: Double) -> Bool {
        Double(next() >> 11) / Double(1 << 53) < probability
    }
}

/// The faults of the link. Frames may be lost, repeated and reordered. Handshakes, which are sent alone at
/// the start of a connection, may be lost or delayed, even until after those of a later connection.
struct Faults {
    var loss = 0.0
    var repetition = 0.0
    var delayMax = Interval.milliseconds(5)
    var cut = 0.0
}

/// A frame in transit. `event` is the event for its receiver.
struct TransitFrame {
    let event: SessionEvent
    /// The connection over which it was sent.
    let connection: Int
    let toServer: Bool
    let arrives: Instant
    /// Preserves the order of frames that arrive at the same instant.
    let order: Int
    /// The content of a data frame.
    let content: UInt64
}

struct FaultyLink {
    var faults: Faults
    var generator: SplitMix64
    private(set) var frames: [TransitFrame] = []
    private var count = 0

    init(faults: Faults, seed: UInt64) {
        self.faults = faults
        generator = SplitMix64(seed: seed)
    }

    mutating func send(
        _ event: SessionEvent, isHandshake: Bool = false, content: UInt64 = 0, over connection: Int,
        toServer: Bool, now: Instant
    ) {
        if generator.happens(faults.loss) { return }
        let copies = !isHandshake && generator.happens(faults.repetition) ? 2 : 1
        for _ in 0..<copies {
            count += 1
            let delay = Int64.random(in: 1_000...faults.delayMax.nanoseconds, using: &generator)
            frames.append(
                TransitFrame(
                    event: event, connection: connection, toServer: toServer,
                    arrives: now + Interval(nanoseconds: delay), order: count, content: content))
        }
    }

    var nextArrival: Instant { frames.map(\.arrives).min() ?? .distantFuture }

    mutating func take(now: Instant) -> [TransitFrame] {
        let due = frames.filter { $0.arrives <= now }.sorted {
            ($0.arrives, $0.order) < ($1.arrives, $1.order)
        }
        frames.removeAll { $0.arrives <= now }
        return due
    }
}
