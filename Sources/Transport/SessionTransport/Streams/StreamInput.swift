import Posix
import TaskModel
internal import ZeroMQ

/// The input buffer that all streams of a loop share. A stream is only read when the bytes of the previous
/// one have been consumed.
struct StreamInput: ~Copyable {
    enum Read {
        case some
        case nothing
        /// The peer has closed the connection, or it is broken.
        case ended
    }

    private var buffer = [UInt8](repeating: 0, count: Limits.socketReadBytesMax)
    private var offset = 0
    private var end = 0
    /// Whether the last read filled the buffer.
    private var wasFull = false

    /// Reads once. All bytes of the previous read must have been consumed.
    mutating func read(from stream: ZmtpStream) -> Read {
        precondition(offset == end, "what was read is not used yet")
        offset = 0
        end = 0
        wasFull = false
        do {
            if stream.reader.missing >= Limits.socketDirectBytesMin { return try fill(stream) }
            switch try stream.reader.segments.read(from: stream.descriptor, into: &buffer) {
            case .bytes(let count):
                end = count
                wasFull = count == buffer.count
                return .some
            case .wouldBlock: return .nothing
            case .endOfFile: return .ended
            }
        } catch {
            return .ended
        }
    }

    /// Reads the missing bytes of a large part directly into its memory.
    private func fill(_ stream: ZmtpStream) throws(PosixError) -> Read {
        var total = 0
        while stream.reader.missing > 0 && total < Limits.socketDirectBytesMax {
            switch try stream.reader.fill(from: stream.descriptor) {
            case .bytes(let count): total += count
            case .wouldBlock: return total > 0 ? .some : .nothing
            case .endOfFile: return .ended
            }
        }
        return .some
    }

    /// The next complete item; `.hungry` if all bytes have been consumed.
    mutating func next(of stream: ZmtpStream) throws(ZmtpFault) -> ZmtpReader.Step {
        let step = try stream.reader.step(buffer, at: &offset, end: end)
        // The rest of a large part has probably arrived already.
        guard case .hungry = step, wasFull, stream.reader.missing >= Limits.socketDirectBytesMin,
            case .some = read(from: stream)
        else { return step }
        return try stream.reader.step(buffer, at: &offset, end: end)
    }

    mutating func discard() { offset = end }
}
