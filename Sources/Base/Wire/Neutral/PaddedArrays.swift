// The extension for large arrays, whose padding aligns the elements within the encoded value.

import TaskModel

extension Limits {
    /// Enough for every numeric type, and for vector loads.
    static let neutralArrayAlignment = 64
}

extension NeutralArray {
    /// The bytes before the elements of an array that begins at `position` of an encoded value.
    package static func paddedHead(dtype: String, shape: [Int], byteCount: Int, at position: Int) -> [UInt8] {
        let (alignment, head) = (Limits.neutralArrayAlignment, 3 + dtype.utf8.count + 8 * shape.count)
        func padding(after lengthBytes: Int) -> Int {
            (alignment - (position + lengthBytes + 1 + head) % alignment) % alignment
        }
        var count = padding(after: 5)
        if head + count + byteCount > UInt32.max {
            // The long form of a length is only valid for lengths that need it.
            count = padding(after: 10) + alignment
        }
        var writer = ByteWriter()
        writer.neutralLength(head + count + byteCount, fix: nil, 0xc7, 0xc8, 0xc9)
        writer.uint8(NeutralExtension.paddedArray)
        writer.uint8(UInt8(count))
        writer.raw([UInt8](repeating: 0, count: count))
        writer.arrayHead(dtype: dtype, shape: shape)
        return writer.take()
    }
}

extension ByteWriter {
    mutating func arrayHead(dtype: String, shape: [Int]) {
        uint8(UInt8(dtype.utf8.count))
        text(dtype)
        uint8(UInt8(shape.count))
        for dimension in shape { uint64(UInt64(dimension)) }
    }
}
