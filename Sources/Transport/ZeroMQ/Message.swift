internal import CZeroMQ
package import Posix

/// Owns one message part.
///
/// The `zmq_msg_t` is allocated on the heap, because libzmq stores short messages inside it, and their bytes
/// must not move while they are borrowed.
@safe package struct Message: ~Copyable {
    let pointer: UnsafeMutablePointer<zmq_msg_t>

    /// An empty message, to send or to receive into.
    package init() {
        unsafe pointer = .allocate(capacity: 1)
        _ = unsafe zmq_msg_init(pointer)
    }

    /// A message that contains a copy of the bytes.
    package init(copying bytes: [UInt8]) {
        unsafe self.init(copying: bytes.count) { unsafe $0.copyBytes(from: bytes) }
    }

    /// A message with uninitialised bytes; nil if there is no memory for it.
    package init?(count: Int) {
        unsafe pointer = .allocate(capacity: 1)
        guard unsafe zmq_msg_init_size(pointer, count) == 0 else {
            // `deinit` needs an initialised message to close.
            _ = unsafe zmq_msg_init(pointer)
            return nil
        }
    }

    private init(copying count: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        unsafe pointer = .allocate(capacity: 1)
        guard unsafe zmq_msg_init_size(pointer, count) == 0 else {
            preconditionFailure("libzmq: no memory for a message of \(count) bytes")
        }
        unsafe fill(UnsafeMutableRawBufferPointer(start: zmq_msg_data(pointer), count: count))
    }

    /// A message that shares the storage of the array instead of copying it.
    package init(sharing bytes: [UInt8]) {
        unsafe pointer = .allocate(capacity: 1)
        let box = unsafe Unmanaged.passRetained(SharedBytes(bytes))
        let code = unsafe bytes.withUnsafeBytes { source in
            // The box keeps the storage of the array alive. As the storage then has two owners, it is
            // neither changed nor moved.
            unsafe zmq_msg_init_data(
                pointer, UnsafeMutableRawPointer(mutating: source.baseAddress), source.count,
                { _, hint in unsafe Unmanaged<SharedBytes>.fromOpaque(hint!).release() }, box.toOpaque())
        }
        guard code == 0 else { preconditionFailure("libzmq: no memory") }
    }

    /// A message that shares some of the bytes of `part` instead of copying them.
    package init(sharing range: Range<Int>, of part: MessagePart) {
        precondition(range.upperBound <= part.message.count, "beyond the end of the message")
        unsafe pointer = .allocate(capacity: 1)
        // libzmq's thread may drop the last reference to the part. Nothing else refers to it then.
        let owner = unsafe Unmanaged.passRetained(part)
        let code = unsafe zmq_msg_init_data(
            pointer, zmq_msg_data(part.message.pointer) + range.lowerBound, range.count,
            { _, hint in unsafe Unmanaged<MessagePart>.fromOpaque(hint!).release() }, owner.toOpaque())
        guard code == 0 else { preconditionFailure("libzmq: no memory") }
    }

    fileprivate init(sharing segment: Segment) {
        unsafe pointer = .allocate(capacity: 1)
        let owner = unsafe Unmanaged.passRetained(segment)
        let code = unsafe zmq_msg_init_data(
            pointer, segment.mapping.memory.baseAddress, segment.mapping.count,
            { _, hint in unsafe Unmanaged<Segment>.fromOpaque(hint!).release() }, owner.toOpaque())
        guard code == 0 else { preconditionFailure("libzmq: no memory") }
    }

    deinit {
        unsafe zmq_msg_close(pointer)
        unsafe pointer.deallocate()
    }

    package var count: Int { unsafe zmq_msg_size(pointer) }

    /// Whether more parts of the same message follow. Valid after a receive.
    package var hasMore: Bool { unsafe zmq_msg_more(pointer) != 0 }

    /// Gives access to the bytes.
    package func withBytes<R, E: Error>(_ body: (RawSpan) throws(E) -> R) throws(E) -> R {
        let bytes = unsafe UnsafeRawBufferPointer(start: zmq_msg_data(pointer), count: count)
        return try body(unsafe bytes.bytes)
    }

    /// A separate message with a copy of the bytes.
    package func copied() -> Message {
        let source = unsafe UnsafeRawBufferPointer(start: zmq_msg_data(pointer), count: count)
        return unsafe Message(copying: count) { unsafe $0.copyMemory(from: source) }
    }

    /// A copy of the bytes.
    package var bytes: [UInt8] {
        unsafe Array(UnsafeRawBufferPointer(start: zmq_msg_data(pointer), count: count))
    }

    /// Makes this message share the bytes of `other` without copying them. Both messages must be used on the
    /// same thread.
    package mutating func share(_ other: borrowing Message) {
        unsafe zmq_msg_copy(pointer, other.pointer)
    }

    /// Releases the current content and stores a copy of the bytes.
    package mutating func refill(_ bytes: [UInt8]) {
        unsafe zmq_msg_close(pointer)
        guard unsafe zmq_msg_init_size(pointer, bytes.count) == 0 else {
            preconditionFailure("libzmq: no memory for a message of \(bytes.count) bytes")
        }
        overwrite(with: bytes)
    }

    /// Overwrites the beginning of a message that is not shared.
    package mutating func overwrite(with bytes: [UInt8]) {
        precondition(bytes.count <= count, "beyond the end of the message")
        unsafe UnsafeMutableRawBufferPointer(start: zmq_msg_data(pointer), count: count).copyBytes(
            from: bytes)
    }

    /// Overwrites a part of a message that is not shared.
    package mutating func write(_ bytes: ArraySlice<UInt8>, at offset: Int) {
        precondition(offset >= 0 && bytes.count <= count - offset, "beyond the end of the message")
        unsafe bytes.withUnsafeBytes { bytes in
            unsafe UnsafeMutableRawBufferPointer(start: zmq_msg_data(pointer), count: count)[offset...]
                .copyBytes(from: bytes)
        }
    }

    /// Overwrites a part of a message that is not shared.
    package mutating func write(_ bytes: RawSpan, at offset: Int) {
        precondition(offset >= 0 && bytes.byteCount <= count - offset, "beyond the end of the message")
        let target = unsafe UnsafeMutableRawBufferPointer(
            start: zmq_msg_data(pointer) + offset, count: count - offset)
        unsafe bytes.withUnsafeBytes { unsafe target.copyMemory(from: $0) }
    }

    /// Overwrites a part of a message that is not shared with the content of another one.
    package mutating func write(_ other: borrowing Message, at offset: Int) {
        precondition(offset >= 0 && other.count <= count - offset, "beyond the end of the message")
        unsafe (zmq_msg_data(pointer) + offset).copyMemory(
            from: zmq_msg_data(other.pointer), byteCount: other.count)
    }

    /// Gives write access to the bytes of a message that is not shared.
    package mutating func withMutableBytes<R, E: Error>(
        _ body: (inout MutableRawSpan) throws(E) -> R
    ) throws(E) -> R {
        let buffer = unsafe UnsafeMutableRawBufferPointer(start: zmq_msg_data(pointer), count: count)
        var bytes = unsafe buffer.mutableBytes
        return try body(&bytes)
    }
}

/// A message part that can have several owners on the same thread.
package final class MessagePart {
    package let message: Message
    /// The size of a received part for which there was no memory; otherwise 0. The message is then empty.
    package let missingBytes: Int
    /// The shared memory that contains the message. A process of this machine can be given that instead.
    package private(set) var segment: Segment?

    package convenience init(_ segment: Segment) {
        self.init(Message(sharing: segment))
        self.segment = segment
    }

    package init(_ message: consuming Message) {
        self.message = message
        missingBytes = 0
    }

    package init(missing bytes: Int) {
        message = Message()
        missingBytes = bytes
    }
}

private final class SharedBytes: Sendable {
    let bytes: [UInt8]

    init(_ bytes: [UInt8]) { self.bytes = bytes }
}
