// Typed row numbers. The cores keep their tables in dense arrays and link rows by number. The type of a row
// number names its table, so the row of a worker cannot be mistaken for the row of a task. Each one takes
// 32 bits.

/// An index into an array, from 0.
package protocol TableIndex: Hashable, Sendable, BitwiseCopyable {
    var rawValue: UInt32 { get }
    init(_ rawValue: UInt32)
}

/// The index of a row in a table of `Record`s.
package struct Row<Record: ~Copyable>: TableIndex, Comparable {
    package let rawValue: UInt32

    @inline(__always) package init(_ rawValue: UInt32) { self.rawValue = rawValue }

    @inline(__always) package static func == (left: Row, right: Row) -> Bool {
        left.rawValue == right.rawValue
    }
    @inline(__always) package static func < (left: Row, right: Row) -> Bool {
        left.rawValue < right.rawValue
    }
    package func hash(into hasher: inout Hasher) { hasher.combine(rawValue) }
}

extension TableIndex {
    /// The index of no row: the end of a list, or no choice.
    package static var none: Self { Self(.max) }

    /// Converts the index of an array element.
    @inline(__always) package init(_ index: Int) { self.init(UInt32(index)) }

    /// Whether a table with `count` rows contains this row.
    @inline(__always) package static func < (row: Self, count: Int) -> Bool {
        Int(row.rawValue) < count
    }
    @inline(__always) package static func >= (row: Self, count: Int) -> Bool {
        Int(row.rawValue) >= count
    }
}

extension Int {
    @inline(__always) package init(_ row: some TableIndex) { self = Int(row.rawValue) }
}

extension Array {
    package subscript(row: Row<Element>) -> Element {
        @inline(__always) get { self[Int(row.rawValue)] }
        @inline(__always) _modify { yield &self[Int(row.rawValue)] }
    }
}
