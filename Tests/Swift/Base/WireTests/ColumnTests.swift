import TestTraits
import Testing
import Wire

@Suite(.clockless) struct PackedColumnTests {
    @Test func `Vectors are read to their values and written as they were`() throws {
        for vector in try Vector<[NeutralJSON]>.all("column") {
            let column = try withSpan(vector.bytes) { try PackedColumn(decoding: $0) }
            #expect(column.values == vector.value.map(\.value), "\(vector.name)")
            #expect(column.encoded()?.hex == vector.hex, "\(vector.name)")
            expectNoHarm(vector.bytes, vector.name) { _ = try PackedColumn(decoding: $0) }
        }
    }

    @Test func `Malformed bytes are refused`() throws {
        for malformed in try MalformedCase.all("column") {
            #expect(throws: NeutralError.self, "\(malformed.name)") {
                try withSpan([UInt8](hex: malformed.hex)) { _ = try PackedColumn(decoding: $0) }
            }
        }
    }

    private func expectSame<T: NeutralScalar & Equatable>(_ elements: [T]) throws {
        let column = T.packed(elements)
        let read = try withSpan(try #require(column.encoded())) { try PackedColumn(decoding: $0) }
        #expect(T.unpacked(read) == elements)
        #expect(read.values == elements.map(\.neutral))
    }

    @Test func `Types are packed as they are written one by one`() throws {
        try expectSame([1, -2, .max] as [Int])
        try expectSame([1, -2] as [Int32])
        try expectSame([0, 255] as [UInt8])
        try expectSame([0.5, -1])
        try expectSame([0.5, -1] as [Float])
        try expectSame([true, false])
        try expectSame(["größ", "", "a"])
        try expectSame([[1], [], [2, 3]])
        try expectSame([["a", "b"], []])
        try expectSame([[]] as [[String]])
        try expectSame([[1, 2], []] as [[UInt8]])
        try expectSame([[[1], [2]], []])
        try expectSame([nil, 1, nil])
        try expectSame([nil, nil] as [String?])
        try expectSame([[nil, "a"], []])
    }

    @Test func `Columns that do not fit as a whole are left to be read one by one`() {
        #expect(Int32.unpacked(.integers([1, 1 << 40])) == nil)
        #expect(Int.unpacked(.floats([1])) == nil)
        #expect(String.unpacked(.optionals([false], .integers([]))) == nil)
        #expect(Double.unpacked(.integers([1, 2])) == [1, 2])
        #expect(Int?.unpacked(.integers([1, 2])) == [1, 2])
    }

    @Test func `Only values of one kind are packed, and no text with a zero character`() {
        #expect(PackedColumn([.int(1), .float(1)]) == nil)
        #expect(PackedColumn([.null]) == nil)
        #expect(PackedColumn([.array([.int(1)]), .array([.string("a")])]) == nil)
        #expect(PackedColumn([.array([]), .array([.string("a")])]) == .lists([0, 1], .texts(["a"])))
        #expect(PackedColumn.texts(["a\0b", "c"]).encoded() == nil)
    }
}
