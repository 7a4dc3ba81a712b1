package import TaskModel
package import Wire

extension Limits {
    /// How long chunks may queue up on a client's link, where its small tasks wait behind them. The window is
    /// never smaller than `relayWindowChunks`, and a long link is allowed half of its round trip.
    package static let clientQueueDelay = Interval.milliseconds(1)
}

/// Limits the chunks that are on their way in one transfer, or in one direction of a client's link.
///
/// Small tasks wait behind every chunk that is queued, and a long link needs many chunks to be full. As in
/// TCP Vegas (Brakmo and Peterson 1995), the window is therefore what the link carries in its shortest round
/// trip plus a small delay.
package struct ChunkWindow {
    private let sizes: ClosedRange<Int>
    private let queueDelay: Interval
    private var size: Int
    /// The unanswered chunks, oldest first. `queued` is their number when this one was added.
    private var open: [(sentAt: Instant, queued: Int, isInBurst: Bool, filledWindow: Bool)] = []
    /// Whether no answer has come since the link was idle.
    private var isInBurst = true
    private var answered: UInt64 = 0
    private var shortestNanoseconds = Int64.max

    /// - Parameter sizes: in chunks. The window begins with the smallest.
    package init(
        sizes: ClosedRange<Int> = Limits.relayWindowChunks...Limits.windowChunksMax,
        queueDelay: Interval = Limits.clientQueueDelay
    ) {
        self.sizes = sizes
        self.queueDelay = queueDelay
        size = sizes.lowerBound
    }

    package var hasRoom: Bool { open.count < size }
    /// A packet costs as much as a tenth of a chunk, so requests go in fours where the window can afford it.
    var hasRoomForBatch: Bool { open.count + (size < Limits.directWindowChunks ? 1 : 4) <= size }
    package var unanswered: Int { open.count }
    /// The shortest time in which a chunk was answered; nil before the first.
    package var roundTrip: Interval? { answered == 0 ? nil : Interval(nanoseconds: shortestNanoseconds) }

    /// Returns the number of the next chunk.
    package mutating func add(now: Instant) -> UInt64 {
        if open.isEmpty { isInBurst = true }
        open.append((now, open.count + 1, isInBurst, open.count + 1 >= size))
        return answered + UInt64(open.count)
    }

    /// Returns false for a repeated answer. A Python client repeats answers after an interrupt.
    package mutating func answer(_ number: UInt64, now: Instant) throws(WireError) -> Bool {
        if number <= answered { return false }
        guard number == answered + 1, !open.isEmpty else {
            throw WireError("an answer for chunk \(number), which is not the next one")
        }
        answerOldest(now: now)
        return true
    }

    package mutating func answerOldest(now: Instant) {
        answered += 1
        isInBurst = false
        let chunk = open.removeFirst()
        let took = max(1, (now - chunk.sentAt).nanoseconds)
        shortestNanoseconds = min(shortestNanoseconds, took)
        let allowed = shortestNanoseconds + max(queueDelay.nanoseconds, shortestNanoseconds / 2)
        if took <= allowed {
            let fitting = Double(chunk.queued) * min(2, Double(allowed) / Double(took))
            size = min(max(size, Int(fitting.rounded(.up))), sizes.upperBound)
        } else if chunk.filledWindow || open.isEmpty {
            // Only the last chunk of a batch counts. One pause of the peer would make the first ones look as
            // if the link carried hardly anything. Nor can an answer come in the first round trip of a burst.
            let busy = chunk.isInBurst ? took - shortestNanoseconds : took
            let fitting = Double(chunk.queued) * Double(allowed) / Double(busy)
            size = max(min(size, Int(fitting)), sizes.lowerBound)
        }
    }
}
