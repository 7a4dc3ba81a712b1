import ChunkTransport
import TaskModel
import TestTraits
import Testing
import Wire

/// A link of 1 Gbit/s in virtual time. Times are in milliseconds.
private struct ModelLink {
    let roundTrip: Int64
    var perChunk: Int64 = 2
    var window = ChunkWindow()
    var clock: Int64 = 0

    private var now: Instant { Instant(nanoseconds: clock * 1_000_000) }

    /// Returns how long the transfer took, and how long its last chunk waited in a queue.
    /// - Parameter pause: how long the receiver is busy before it takes the first chunk.
    mutating func transfer(chunks: Int, pause: Int64 = 0) throws -> (took: Int64, queued: Int64) {
        var answers: [(number: UInt64, at: Int64)] = []
        let start = clock
        var (left, freeAt, queued) = (chunks, clock + pause, Int64(0))
        while left > 0 || !answers.isEmpty {
            while left > 0, window.hasRoom {
                queued = max(0, freeAt - clock)
                freeAt = clock + queued + perChunk
                answers.append((window.add(now: now), freeAt + roundTrip))
                left -= 1
            }
            let answer = answers.removeFirst()
            clock = answer.at
            _ = try window.answer(answer.number, now: now)
        }
        return (clock - start, queued)
    }
}

@Suite(.exclusive) struct ChunkWindowTests {
    @Test func aLongLinkStaysFullFromOneTransferToTheNext() throws {
        var link = ModelLink(roundTrip: 50)
        #expect(try link.transfer(chunks: 400).took < 1_200)
        for _ in 0..<3 { #expect(try link.transfer(chunks: 80).took == 50 + 80 * 2) }
    }

    @Test func aPauseOfTheReceiverDoesNotCloseTheWindow() throws {
        var link = ModelLink(roundTrip: 50)
        _ = try link.transfer(chunks: 400)
        #expect(try link.transfer(chunks: 80, pause: 50).took < 320)
    }

    @Test func theQueueOfAShortLinkStaysShort() throws {
        var link = ModelLink(roundTrip: 1)
        #expect(try link.transfer(chunks: 400).queued <= 6)
    }

    @Test func theWindowShrinksWhenTheLinkSlowsDown() throws {
        var link = ModelLink(roundTrip: 50)
        _ = try link.transfer(chunks: 400)
        link.perChunk = 20
        _ = try link.transfer(chunks: 20)
        #expect(try link.transfer(chunks: 20).queued <= 40)
    }
}
