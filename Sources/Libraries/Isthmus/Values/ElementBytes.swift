import TaskModel
import Wire

/// A Swift array of numbers whose storage an `NDArray` shares. If the program changes its array later, Swift
/// copies it first.
///
/// Unchecked because the protocols of numbers do not require `Sendable`. Only the bytes are ever read.
private final class ElementBytes<Element: BitwiseCopyable>: AnyElementBytes, @unchecked Sendable {
    private let elements: [Element]
    private let made = ClientMutex<[UInt8]?>(nil)

    init(_ elements: [Element]) { self.elements = elements }

    func withBytes<Result>(_ body: (RawSpan) -> Result) -> Result {
        // Safe: numbers have no padding, and the span does not outlive the array.
        unsafe elements.withUnsafeBytes { body(unsafe $0.bytes) }
    }

    var copy: [UInt8] {
        made.withLock { made in
            let bytes = made ?? withBytes { $0.copied(0..<$0.byteCount) }
            made = bytes
            return bytes
        }
    }
}

/// `ElementBytes` of any type of number.
protocol AnyElementBytes: ByteOwner {
    var copy: [UInt8] { get }
}

extension NeutralArray {
    /// Shares the storage of a large array, and gives a small one to `copying`, which also knows the dtype.
    static func sharing<Element: BitwiseCopyable>(
        _ elements: [Element], shape: [Int]?,
        copying: ([Element], [Int]?) throws(NeutralError) -> NeutralArray
    ) throws(NDArrayError) -> NeutralArray {
        let count = elements.count * MemoryLayout<Element>.stride
        do throws(NeutralError) {
            guard count >= Limits.neutralViewBytesMin else { return try copying(elements, shape) }
            return try NeutralArray(
                dtype: copying([], nil).dtype, shape: shape ?? [elements.count],
                buffer: .view(ElementBytes(elements), 0..<count))
        } catch {
            throw NDArrayError(error)
        }
    }

    /// Shared elements are copied only once, because a program may read `bytes[index]` in a loop.
    var copiedBytes: [UInt8] {
        if case .view(let owner as any AnyElementBytes, _) = buffer { owner.copy } else { buffer.array }
    }
}
