import ExecutorRuntime
import FoundationEssentials
import Posix
import Wire
import ZeroMQ

/// A received attachment, of which `Data` and `NDArray` values are views. There must be only one for each
/// attachment.
///
/// `Data` writes in place if its storage has no other owner. This object is such an owner, so a write copies
/// for as long as anything else can see the bytes. After that, it goes to memory that is private to this
/// process and that only the one `Data` refers to.
final class ReceivedBytes: ByteOwner {
    /// Unchecked because a `MessagePart` belongs to one thread. That thread has finished with a received
    /// part, and all that happens later is reading it and freeing it.
    private enum Memory: @unchecked Sendable {
        case message(MessagePart)
        case mapping(SegmentMapping)
        case attachment(Attachment)
    }

    private let memory: Memory
    private let made = ClientMutex<[Range<Int>: Data]>([:])

    /// Of a segment, only the mapping is kept, so that values do not use up descriptors.
    init(_ part: MessagePart) { memory = part.segment.map { .mapping($0.mapping) } ?? .message(part) }

    init(_ attachment: Attachment) { memory = .attachment(attachment) }

    var whole: NeutralBuffer { .view(self, 0..<withBytes { $0.byteCount }) }

    func withBytes<Result>(_ body: (RawSpan) -> Result) -> Result {
        switch memory {
        case .message(let part): part.message.withBytes(body)
        case .mapping(let mapping): mapping.withBytes(body)
        case .attachment(let attachment): attachment.withBytes(body)
        }
    }

    /// Different ranges must not overlap.
    fileprivate func data(_ range: Range<Int>) -> Data {
        made.withLock { made in
            if let known = made[range] { return known }
            let memory = memory
            let data = withBytes { bytes in
                // Safe: the memory is writable and never moves, and the deallocator keeps it.
                unsafe bytes.extracting(range).withUnsafeBytes { bytes in
                    guard let start = unsafe UnsafeMutableRawPointer(mutating: bytes.baseAddress) else {
                        return Data()
                    }
                    return unsafe Data(
                        bytesNoCopy: start, count: bytes.count,
                        deallocator: .custom { _, _ in withExtendedLifetime(memory) {} })
                }
            }
            made[range] = data
            return data
        }
    }
}

/// A `Data` of the program, on its way to being encoded.
private final class DataBytes: ByteOwner {
    let data: Data

    init(_ data: Data) { self.data = data }

    func withBytes<Result>(_ body: (RawSpan) -> Result) -> Result {
        unsafe data.withUnsafeBytes { (bytes: UnsafeRawBufferPointer) in body(unsafe bytes.bytes) }
    }
}

extension NeutralBuffer {
    /// Does not copy the bytes.
    init(_ data: Data) { self = .view(DataBytes(data), 0..<data.count) }

    /// The bytes, with indices from 0. They are not copied if this is a view.
    var data: Data {
        if case .view(let owner, let range) = self {
            if let received = owner as? ReceivedBytes { return received.data(range) }
            if let own = owner as? DataBytes, own.data.indices == range { return own.data }
        }
        return withBytes { bytes in unsafe bytes.withUnsafeBytes { unsafe Data($0) } }
    }
}
