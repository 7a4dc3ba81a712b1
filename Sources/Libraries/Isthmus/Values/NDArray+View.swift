import Wire

/// A class, so that copying a view retains one object.
private final class Owner {
    let buffer: NeutralBuffer

    init(_ buffer: NeutralBuffer) { self.buffer = buffer }
}

extension NDArray {
    /// The elements of an array in C order, read where they are.
    ///
    /// Unlike the span of `withSpan`, it can be kept.
    @safe public struct View<Element: BitwiseCopyable>: RandomAccessCollection, @unchecked Sendable {
        // Unchecked because it holds a pointer. `owner` keeps the bytes, and nobody writes to them.
        @usableFromInline let owner: AnyObject
        @usableFromInline let memory: UnsafeRawBufferPointer

        /// Always 0.
        @inlinable public var startIndex: Int { 0 }
        /// The number of elements.
        @inlinable public var endIndex: Int { unsafe memory.count / MemoryLayout<Element>.stride }

        fileprivate init(_ buffer: NeutralBuffer) {
            // Received bytes and those of a shared array never move. Those of a short `Data` do.
            let fixed: NeutralBuffer =
                switch buffer {
                case .view(is ReceivedBytes, _), .view(is any AnyElementBytes, _): buffer
                default: .array(buffer.array)
                }
            owner = Owner(fixed)
            unsafe memory = fixed.withBytes { bytes in unsafe bytes.withUnsafeBytes { unsafe $0 } }
        }

        /// The element at a position. Traps if there is none.
        @inlinable public subscript(position: Int) -> Element {
            precondition(position >= 0 && position < endIndex, "the index is out of range")
            let offset = position &* MemoryLayout<Element>.stride
            // `withExtendedLifetime` is not inlined here, and would cost a call for each element.
            defer { extendLifetime(owner) }
            // Safe: the bounds were checked, and every bit pattern is a valid number.
            return unsafe memory.loadUnaligned(fromByteOffset: offset, as: Element.self)
        }
    }

    /// The elements in C order. Unlike `elements`, this does not copy a large array that was received.
    ///
    /// - Throws: `NDArrayError` if the dtype is not that of `Element`, or is big-endian.
    public func view<Element: FixedWidthInteger & BitwiseCopyable>(
        as type: Element.Type = Element.self
    ) throws(NDArrayError) -> View<Element> {
        try view(kind: Element.isSigned ? "i" : "u")
    }

    /// The elements in C order. Unlike `elements`, this does not copy a large array that was received.
    ///
    /// - Throws: `NDArrayError` if the dtype is not that of `Element`, or is big-endian.
    public func view<Element: BinaryFloatingPoint & BitwiseCopyable>(
        as type: Element.Type = Element.self
    ) throws(NDArrayError) -> View<Element> {
        try view(kind: "f")
    }

    private func view<Element>(kind: Character) throws(NDArrayError) -> View<Element> {
        guard let element = try? ArrayElementType(dtype), element.kind == kind, !element.bigEndian,
            element.bytes == MemoryLayout<Element>.stride
        else { throw otherType(Element.self) }
        return View(array.buffer)
    }
}
