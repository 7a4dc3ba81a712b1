import TaskModel
internal import Wire
internal import ZeroMQ

/// A closed frame that is not acknowledged yet. Its header is written when it is sent.
final class KeptFrame {
    let records: UInt32
    let attachments: [MessagePart]
    let attachedBytes: Int
    private(set) var message: Message
    private var wasSent = false

    init(_ message: consuming Message, records: UInt32, attachments: [MessagePart], attachedBytes: Int) {
        self.attachedBytes = attachedBytes
        self.message = message
        self.records = records
        self.attachments = attachments
    }

    var bytes: Int { message.count + attachedBytes }

    /// A copy that can be read like a frame of a peer. Only the number of records in its header is valid.
    var received: ReceivedFrame {
        let header = FrameHeader(
            kind: .data, records: records, session: SessionID(0), epoch: Epoch(0), acknowledged: 0)
        return ReceivedFrame(header: header, frame: message.copied(), attachments: attachments)
    }

    /// Writes the header. If the frame was sent before, libzmq's thread may still be reading it, so the
    /// frame is copied first. Its attachments are not copied.
    func prepare(header: [UInt8]) {
        if wasSent { message = message.copied() }
        message.overwrite(with: header)
        wasSent = true
    }
}

/// The unacknowledged frames of a link, by number. They are stored in a ring buffer, which stops allocating
/// once it has reached its largest size.
struct KeptFrames {
    private var ring: [KeptFrame?] = Array(repeating: nil, count: 16)
    private var firstNumber: UInt64 = 1
    private var count = 0

    mutating func append(_ frame: KeptFrame) {
        if count == ring.count { grow() }
        ring[place(firstNumber + UInt64(count))] = frame
        count += 1
    }

    subscript(_ number: UInt64) -> KeptFrame {
        guard number >= firstNumber, let frame = ring[place(number)] else {
            preconditionFailure("frame \(number) is not kept")
        }
        return frame
    }

    var all: [KeptFrame] { (firstNumber..<firstNumber + UInt64(count)).map { self[$0] } }

    mutating func drop(through number: UInt64) {
        while count > 0 && firstNumber <= number {
            ring[place(firstNumber)] = nil
            firstNumber += 1
            count -= 1
        }
    }

    private func place(_ number: UInt64) -> Int { Int(truncatingIfNeeded: number) & (ring.count - 1) }

    private mutating func grow() {
        let old = ring
        ring = Array(repeating: nil, count: old.count * 2)
        for number in firstNumber..<(firstNumber + UInt64(count)) {
            ring[place(number)] = old[Int(truncatingIfNeeded: number) & (old.count - 1)]
        }
    }
}
