import TaskModel
import Wire

/// Limits the chunks that are on their way in one direction of a client's link.
///
/// Small tasks wait behind every chunk that is queued, and a long link needs many chunks to be full. As in
/// TCP Vegas (Brakmo and Peterson 1995), the window is therefore what the link carries in its shortest round
/// trip plus a small delay.
struct ChunkWindow {
    private(set) var size = Limits.relayWindowChunks
    /// The unanswered chunks, oldest first. `queued` is their number when this one was added.
    private var open: [(sentAt: Instant, queued: Int)] = []
    private var answered: UInt64 = 0
    private var shortestNanoseconds = Int64.max

    init() {}

    var hasRoom: Bool { open.count < size }

    /// Returns the number of the next chunk.
    mutating func add(now: Instant) -> UInt64 {
        open.append((now, open.count + 1))
        return answered + UInt64(open.count)
    }

    /// Returns false for a repeated answer. A Python client repeats answers after an interrupt.
    mutating func answer(_ number: UInt64, now: Instant) throws(WireError) -> Bool {
        if number <= answered { return false }
        guard number == answered + 1, !open.isEmpty else {
            throw WireError("an answer for chunk \(number), which is not the next one")
        }
        answered = number
        let (sentAt, queued) = open.removeFirst()
        let took = max(1, (now - sentAt).nanoseconds)
        shortestNanoseconds = min(shortestNanoseconds, took)
        let allowed = shortestNanoseconds + max(Limits.chunkQueueDelay.nanoseconds, shortestNanoseconds / 2)
        let fitting = Double(queued) * min(2, Double(allowed) / Double(took))
        size = took <= allowed ? max(size, Int(fitting.rounded(.up))) : min(size, Int(fitting))
        size = min(max(size, Limits.relayWindowChunks), Limits.clientWindowChunksMax)
        return true
    }
}
