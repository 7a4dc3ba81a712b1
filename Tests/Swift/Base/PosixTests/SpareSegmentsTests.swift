import Posix
import TestTraits
import Testing

/// `test_spare_segments.py` has the holders in other processes.
@Suite(.exclusive) struct SpareSegmentsTests {
    private static let size = 1 << 20 + 123
    private let spares = SpareSegments()

    private func written(_ bytes: [UInt8], at position: Int = 0, count: Int = size) throws -> Segment {
        let writer = try SegmentWriter(count: count, spares: spares)
        try writer.write(unsafe bytes.span.bytes, at: position)
        return try writer.seal()
    }

    private func filled(_ byte: UInt8, count: Int = size) throws -> Segment {
        try written([UInt8](repeating: byte, count: count), count: count)
    }

    private func content(_ mapping: SegmentMapping) -> [UInt8] { unsafe Array(mapping.memory) }

    @Test func `Only a size that has occurred before is kept`() throws {
        #expect(try !filled(1).isReusable)
        #expect(try !filled(1, count: Self.size + 1).isReusable)
        #expect(spares.bytes == 0)
        #expect(try filled(2).isReusable)
    }

    @Test func `Mappings without a descriptor keep their bytes`() throws {
        var held: [(mapping: SegmentMapping, byte: UInt8)] = []
        var state: UInt64 = 1
        for byte in UInt8(0)..<100 {
            state = state &* 6_364_136_223_846_793_005 &+ 1
            let mapping = try filled(byte).mapping
            if state >> 62 == 0 { held.append((mapping, byte)) }
            guard held.count > 3 || byte == 99 else { continue }
            for (mapping, byte) in held {
                #expect(content(mapping) == [UInt8](repeating: byte, count: Self.size))
            }
            held.remove(at: Int(state >> 40) % held.count)
        }
        #expect(spares.bytes <= 5 * Self.size)
    }

    @Test func `Nothing of an earlier value remains`() throws {
        for _ in 0..<2 { _ = try filled(255) }
        var expected = [UInt8](repeating: 0, count: Self.size)
        expected[70_001] = 7
        #expect(content(try written([7], at: 70_001).mapping) == expected)
        _ = try filled(255)
        let writer = try SegmentWriter(count: Self.size, spares: spares)
        try unsafe writer.withMemory { unsafe $0[70_001] = 7 }
        #expect(content(try writer.seal().mapping) == expected)
    }

    /// The positions include those at which the copy bypasses the cache.
    @Test func `Bytes arrive at any position`() throws {
        let pattern = (0..<251).map { UInt8($0) }
        let bytes = (0..<12).reduce(pattern) { all, _ in all + all }
        for _ in 0..<2 { _ = try filled(255) }
        let offset = unsafe bytes.withUnsafeBytes { Int(bitPattern: $0.baseAddress) % 4_096 }
        for position in [0, 1, offset, offset + 1, offset + 16, offset + 31, 4_095] {
            let before = [UInt8](repeating: 0, count: position)
            let after = [UInt8](repeating: 0, count: Self.size - position - bytes.count)
            #expect(content(try written(bytes, at: position).mapping) == before + bytes + after)
        }
    }

    @Test func `The smallest limit counts`() throws {
        _ = try filled(0)
        let held = try (0..<12).map { try filled($0) }
        #expect(held.count(where: \.isReusable) == 8)
        spares.limit(to: 2 * Self.size, by: ObjectIdentifier(Int.self))
        spares.limit(to: 5 * Self.size, by: ObjectIdentifier(Bool.self))
        #expect(spares.bytes <= 2 * Self.size)
        spares.limit(to: 0, by: ObjectIdentifier(Int.self))
        #expect(try !filled(1).isReusable)
        #expect(content(held[7].mapping) == [UInt8](repeating: 7, count: Self.size))
        spares.limit(to: nil, by: ObjectIdentifier(Int.self))
        #expect(try filled(1).isReusable)
    }
}
