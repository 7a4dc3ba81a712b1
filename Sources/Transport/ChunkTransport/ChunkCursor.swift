package import Wire

/// The position of the next chunk in an object. Chunks do not cross parts, and empty parts have none.
package struct ChunkCursor: Equatable {
    private let sizes: [Int]
    private let chunkBytes: Int
    package private(set) var part = 0
    package private(set) var offset = 0
    package private(set) var passedBytes = 0
    package private(set) var remainingBytes: Int

    package init(_ layout: ObjectLayout, chunkBytes: Int) {
        self.init(sizes: layout.sizes, chunkBytes: chunkBytes)
    }

    package init(sizes: [Int], chunkBytes: Int) {
        (self.sizes, self.chunkBytes, remainingBytes) = (sizes, chunkBytes, sizes.reduce(0, +))
        skipEnds()
    }

    package var isAtEnd: Bool { part == sizes.count }
    /// The bytes of the next chunk in its part.
    package var range: Range<Int> { offset..<min(offset + chunkBytes, sizes[part]) }

    package mutating func advance() {
        (passedBytes, remainingBytes) = (passedBytes + range.count, remainingBytes - range.count)
        offset = range.upperBound
        skipEnds()
    }

    /// Passes the chunks that a peer says it has got.
    package mutating func advance(bytes: Int) throws(WireError) {
        let target = passedBytes + bytes
        while !isAtEnd, passedBytes < target { advance() }
        guard passedBytes == target else { throw WireError("\(bytes) bytes are not the next whole chunks") }
    }

    private mutating func skipEnds() {
        while !isAtEnd, offset == sizes[part] { (part, offset) = (part + 1, 0) }
    }
}
