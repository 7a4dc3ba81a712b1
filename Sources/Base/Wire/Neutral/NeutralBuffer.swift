import TaskModel

/// An object that keeps bytes in memory. They do not change while it exists.
package protocol ByteOwner: AnyObject, Sendable {
    func withBytes<Result>(_ body: (RawSpan) -> Result) -> Result
}

/// The content of a byte string or an n-dimensional array. Large ones stay in the memory where they were
/// made or received.
package enum NeutralBuffer: Sendable {
    case array([UInt8])
    /// Indirect, so that it does not make every `NeutralValue` larger.
    indirect case view(any ByteOwner, Range<Int>)

    package var count: Int {
        switch self {
        case .array(let bytes): bytes.count
        case .view(_, let range): range.count
        }
    }

    /// The bytes as an array. This copies a view.
    package var array: [UInt8] {
        switch self {
        case .array(let bytes): bytes
        case .view(let owner, let range): owner.withBytes { $0.copied(range) }
        }
    }

    package func withBytes<Value, Failure>(
        _ body: (RawSpan) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        switch self {
        case .array(let bytes):
            // Safe: the span does not outlive the array.
            return try body(unsafe bytes.span.bytes)
        case .view(let owner, let range):
            let result = owner.withBytes { bytes -> Result<Value, Failure> in
                do throws(Failure) {
                    return .success(try body(bytes.extracting(range)))
                } catch {
                    return .failure(error)
                }
            }
            return try result.get()
        }
    }

    /// A view of some of the bytes; nil if they should be copied instead.
    func largeView(_ part: Range<Int>) -> NeutralBuffer? {
        guard part.count >= Limits.neutralViewBytesMin, case .view(let owner, let range) = self else {
            return nil
        }
        return .view(owner, (range.lowerBound + part.lowerBound)..<(range.lowerBound + part.upperBound))
    }
}

extension NeutralBuffer: Hashable {
    /// Hashing a large value completely would cost as much as comparing it.
    private static let hashedBytesMax = 256

    package static func == (left: NeutralBuffer, right: NeutralBuffer) -> Bool {
        guard left.count == right.count else { return false }
        if case .array(let left) = left, case .array(let right) = right { return left == right }
        return left.withBytes { left in
            right.withBytes { right in
                // Safe: the pointers do not outlive the spans.
                unsafe left.withUnsafeBytes { left in
                    unsafe right.withUnsafeBytes { right in unsafe left.elementsEqual(right) }
                }
            }
        }
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(count)
        hasher.combine(withBytes { $0.copied(0..<min(count, Self.hashedBytesMax)) })
    }
}
