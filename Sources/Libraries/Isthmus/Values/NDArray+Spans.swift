// Reads and writes the elements of arrays in place. The unsafe code only gives bytes the type of a number,
// after their alignment was checked; every bit pattern is a valid number.

import Posix
import TaskModel
import Wire

/// A number that an `NDArray` holds as it is.
public protocol NDArrayElement: BitwiseCopyable, Sendable {
    /// The type in NumPy's notation.
    static var dtype: String { get }
}

extension NDArrayElement where Self: FixedWidthInteger {
    /// The type in NumPy's notation.
    public static var dtype: String { "\(bitWidth == 8 ? "|" : "<")\(isSigned ? "i" : "u")\(bitWidth / 8)" }
}

extension NDArrayElement where Self: BinaryFloatingPoint {
    /// The type in NumPy's notation.
    public static var dtype: String { "<f\(MemoryLayout<Self>.size)" }
}

extension Int: NDArrayElement {}
extension Int8: NDArrayElement {}
extension Int16: NDArrayElement {}
extension Int32: NDArrayElement {}
extension Int64: NDArrayElement {}
extension UInt: NDArrayElement {}
extension UInt8: NDArrayElement {}
extension UInt16: NDArrayElement {}
extension UInt32: NDArrayElement {}
extension UInt64: NDArrayElement {}
extension Float: NDArrayElement {}
extension Double: NDArrayElement {}

/// A segment with one encoded array, which is sent as it is if that array is a whole result.
final class SharedArray: ByteOwner {
    let segment: Segment
    let head: [UInt8]

    init(_ segment: Segment, head: [UInt8]) { (self.segment, self.head) = (segment, head) }

    var elements: Range<Int> { head.count..<segment.mapping.count }

    func withBytes<Result>(_ body: (RawSpan) -> Result) -> Result { segment.mapping.withBytes(body) }
}

extension NDArray {
    /// Calls `body` with the elements in C order. A large argument or result of a task is not copied.
    ///
    /// - Throws: `NDArrayError` if the dtype is not that of `Element`, or is big-endian; what `body` throws.
    public func withSpan<Element: NDArrayElement, Result>(
        as type: Element.Type = Element.self, _ body: (Span<Element>) throws -> Result
    ) throws -> Result {
        guard (try? ArrayElementType(dtype)) == (try? ArrayElementType(Element.dtype)) else {
            throw otherType(type)
        }
        func inPlace(_ buffer: NeutralBuffer) throws -> Result? {
            try buffer.withBytes { bytes in
                try unsafe bytes.withUnsafeBytes { memory in
                    guard Int(bitPattern: memory.baseAddress) % MemoryLayout<Element>.alignment == 0 else {
                        return nil
                    }
                    return try unsafe memory.withMemoryRebound(to: Element.self) { try body(unsafe $0.span) }
                }
            }
        }
        // The storage of a Swift array is aligned for every number.
        return try inPlace(array.buffer) ?? inPlace(.array(array.buffer.array))!
    }

    /// Makes an array whose elements, at first zero, are written by `fill` in C order.
    ///
    /// An array of 1 MiB or more is made in shared memory. If a function returns just this array, its
    /// readers on the same machine get that memory, and nothing is copied.
    ///
    /// - Throws: `NDArrayError` if the shape is impossible or too large; what `fill` throws.
    public init<Element: NDArrayElement>(
        shape: [Int], of type: Element.Type = Element.self, fill: (inout MutableSpan<Element>) throws -> Void
    ) throws {
        func write(_ memory: UnsafeMutableRawBufferPointer) throws {
            try unsafe memory.withMemoryRebound(to: Element.self) { elements in
                var span = unsafe elements.mutableSpan
                try fill(&span)
            }
        }
        let count = try Self.byteCount(Element.dtype, shape)
        let head = NeutralArray.paddedHead(dtype: Element.dtype, shape: shape, byteCount: count, at: 0)
        // Private memory will do if the system refuses a segment.
        if count >= Limits.sharedResultBytesMin, let writer = try? SegmentWriter(count: head.count + count),
            let written = try? unsafe writer.withMemory({ memory in
                Result {
                    unsafe memory.copyBytes(from: head)
                    try unsafe write(UnsafeMutableRawBufferPointer(rebasing: memory[head.count...]))
                }
            })
        {
            try written.get()
            let shared = SharedArray(try writer.seal(), head: head)
            let buffer = NeutralBuffer.view(shared, shared.elements)
            self.init(try NeutralArray(dtype: Element.dtype, shape: shape, buffer: buffer))
        } else {
            var bytes = [UInt8](repeating: 0, count: count)
            try unsafe bytes.withUnsafeMutableBytes(write)
            try self.init(dtype: Element.dtype, shape: shape, bytes: bytes)
        }
    }

    private static func byteCount(_ dtype: String, _ shape: [Int]) throws(NDArrayError) -> Int {
        do throws(NeutralError) {
            let count = try NeutralArray.byteCount(dtype: dtype, shape: shape)
            if count <= Limits.payloadBytesMax { return count }
            throw NeutralError("\(count) bytes, more than payloadBytesMax (\(Limits.payloadBytesMax) bytes)")
        } catch {
            throw NDArrayError(error)
        }
    }
}
