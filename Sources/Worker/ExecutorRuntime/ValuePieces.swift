// Python hands over a large neutral value in pieces, so that its arrays are copied only once.

internal import Posix
package import TaskModel

extension ExecutorChannel {
    /// Like `finish`, where the buffers of a neutral value are further pieces of its bytes.
    @unsafe package func finishJoining(
        _ status: OutcomeStatus, _ reason: OutcomeReason, detail: String, parts: [BorrowedPart],
        guest: GuestTicket? = nil
    ) {
        guard let value = unsafe parts.first, unsafe value.codec == .neutral, unsafe !value.buffers.isEmpty
        else { return unsafe finish(status, reason, detail: detail, parts: parts, guest: guest) }
        func send(_ joined: UnsafeRawBufferPointer, sealed: Segment?) {
            var all = unsafe parts
            unsafe all[0] = BorrowedPart(value.kind, .neutral, joined, buffers: [])
            unsafe finish(status, reason, detail: detail, parts: all, sealed: sealed, guest: guest)
        }
        let pieces = unsafe [value.main] + value.buffers
        if let segment = try? unsafe Self.segment(of: pieces) {
            unsafe send(UnsafeRawBufferPointer(segment.mapping.memory), sealed: segment)
            withExtendedLifetime(segment) {}
        } else {
            var joined: [UInt8] = []
            for index in unsafe pieces.indices { unsafe joined.append(contentsOf: pieces[index]) }
            unsafe joined.withUnsafeBytes { unsafe send($0, sealed: nil) }
        }
    }

    @unsafe private static func segment(of pieces: [UnsafeRawBufferPointer]) throws(PosixError) -> Segment {
        let writer = try SegmentWriter(count: unsafe pieces.reduce(0) { $0 + $1.count })
        var position = 0
        for index in unsafe pieces.indices {
            try writer.write(unsafe pieces[index].bytes, at: position)
            position += unsafe pieces[index].count
        }
        return try writer.seal()
    }
}
