package import TaskModel
internal import ZeroMQ

/// The receiver's side of a transfer. It requests chunks within a window, so no queue on the way grows.
package final class IncomingChunks: ChunkTransfer {
    /// Opens the next chunk into its place. Returns whether it is genuine, and throws for a lack of memory.
    package typealias Destination = (ArrivedChunk) throws -> Bool

    private var destination: Destination?
    private var window = ChunkWindow()
    private var requested = ChunkCursor(sizes: [], chunkBytes: 1)
    private var awaited = ChunkCursor(sizes: [], chunkBytes: 1)
    package private(set) var receivedBytes = 0

    package var isStarted: Bool { destination != nil }

    /// Requests the chunks from this one on, as soon as the connection stands. At least one must be left.
    package func start(
        at next: ChunkCursor, window: ChunkWindow, now: Instant, _ destination: @escaping Destination
    ) {
        (requested, awaited, self.window, self.destination) = (next, next, window, destination)
        silenceEnd = now + Limits.directSilenceMax
        if state == .connected { proceed(now: now) }
    }

    override func take(_ box: MessagePart, now: Instant) {
        guard let destination, window.unanswered > 0 else { return }
        do {
            guard let chunk = cipher.chunk(in: box, at: awaited), try destination(chunk) else {
                return state = .failed("a chunk was changed on the way")
            }
        } catch {
            return state = .lacksMemory
        }
        receivedBytes += awaited.range.count
        awaited.advance()
        window.answerOldest(now: now)
        if awaited.isAtEnd { state = .complete }
    }

    override func proceed(now: Instant) {
        guard window.hasRoomForBatch, !requested.isAtEnd else { return }
        var requests: [MessagePart?] = []
        while window.hasRoom, !requested.isAtEnd {
            _ = window.add(now: now)
            requests.append(cipher.request(requested.position))
            requested.advance()
        }
        send(requests)
    }
}
