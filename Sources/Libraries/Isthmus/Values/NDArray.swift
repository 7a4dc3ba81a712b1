public import FoundationEssentials
package import Wire

/// An n-dimensional array of numbers, which is a NumPy array in Python. Its bytes are sent without
/// conversion.
///
///     let array = try NDArray([1.0, 2.0, 3.0, 4.0], shape: [2, 2])
///     let inverse = try await client.submit(.python("numpy.linalg:inv"), array, as: NDArray.self).value
///     let numbers: [Double] = try inverse.elements()
///
/// A received array of 1 MiB or more stays in the memory in which it arrived, and keeps all of that memory.
/// `withSpan`, `view` and `data` read it there; `elements` and `bytes` copy it.
public struct NDArray: Codable, Hashable, Sendable {
    let array: NeutralArray

    /// The type of the elements in NumPy's notation: `<f8`, `<i4`, `|u1`.
    public var dtype: String { array.dtype }
    /// The length of each dimension.
    public var shape: [Int] { array.shape }
    /// The elements in C order.
    public var bytes: [UInt8] { array.copiedBytes }
    /// The elements in C order. Unlike `bytes`, this does not copy a large array that was received. The
    /// memory may not be aligned for the elements.
    public var data: Data { array.buffer.data }

    init(_ array: NeutralArray) { self.array = array }

    /// - Parameter shape: the length of each dimension; nil: one dimension.
    /// - Throws: `NDArrayError` if the number of elements does not match the shape.
    public init<Element: FixedWidthInteger & BitwiseCopyable>(
        _ elements: [Element], shape: [Int]? = nil
    ) throws(NDArrayError) {
        array = try .sharing(elements, shape: shape) { elements, shape throws(NeutralError) in
            try NeutralArray(elements, shape: shape)
        }
    }

    /// - Parameter shape: the length of each dimension; nil: one dimension.
    /// - Throws: `NDArrayError` if the number of elements does not match the shape.
    public init<Element: BinaryFloatingPoint & BitwiseCopyable>(
        _ elements: [Element], shape: [Int]? = nil
    ) throws(NDArrayError) {
        array = try .sharing(elements, shape: shape) { elements, shape throws(NeutralError) in
            try NeutralArray(elements, shape: shape)
        }
    }

    /// - Throws: `NDArrayError` if the number of bytes does not match dtype and shape.
    public init(dtype: String, shape: [Int], bytes: [UInt8]) throws(NDArrayError) {
        do {
            array = try NeutralArray(dtype: dtype, shape: shape, bytes: bytes)
        } catch {
            throw NDArrayError(error)
        }
    }

    /// Makes an array without copying its bytes.
    ///
    /// - Throws: `NDArrayError` if the number of bytes does not match dtype and shape.
    public init(dtype: String, shape: [Int], data: Data) throws(NDArrayError) {
        do {
            array = try NeutralArray(dtype: dtype, shape: shape, buffer: NeutralBuffer(data))
        } catch {
            throw NDArrayError(error)
        }
    }

    /// The elements in C order, without conversion.
    ///
    /// - Throws: `NDArrayError` if the dtype is not that of `Element`.
    public func elements<Element: FixedWidthInteger & BitwiseCopyable>(
        as type: Element.Type = Element.self
    ) throws(NDArrayError) -> [Element] {
        guard let elements = array.elements(as: type) else { throw otherType(type) }
        return elements
    }

    /// The elements in C order, without conversion.
    ///
    /// - Throws: `NDArrayError` if the dtype is not that of `Element`.
    public func elements<Element: BinaryFloatingPoint & BitwiseCopyable>(
        as type: Element.Type = Element.self
    ) throws(NDArrayError) -> [Element] {
        guard let elements = array.elements(as: type) else { throw otherType(type) }
        return elements
    }

    func otherType(_ type: Any.Type) -> NDArrayError {
        NDArrayError(
            NeutralError("an array of dtype \(dtype) holds no \(type): convert it with astype in Python"))
    }

    private enum CodingKeys: CodingKey { case dtype, shape, bytes }

    /// Decodes what `encode` writes to formats that have no arrays, such as JSON.
    public init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        array = try NeutralArray(
            dtype: container.decode(String.self, forKey: .dtype),
            shape: container.decode([Int].self, forKey: .shape),
            bytes: container.decode([UInt8].self, forKey: .bytes))
    }

    /// Encodes dtype, shape and bytes separately, for formats that have no arrays.
    public func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(dtype, forKey: .dtype)
        try container.encode(shape, forKey: .shape)
        try container.encode(bytes, forKey: .bytes)
    }
}

/// The elements, shape or dtype of an array do not match.
public struct NDArrayError: Error, Hashable, CustomStringConvertible {
    /// What does not match, and what to do.
    public let description: String

    init(_ error: NeutralError) { description = error.description }
}

extension NDArray: NeutralRepresentable, NeutralInitializable {
    package func neutralValue(_ dependencies: NeutralDependencies) -> NeutralValue { .ndArray(array) }

    package init(_ value: NeutralValue) throws {
        guard case .ndArray(let array) = value else {
            throw NeutralError("\(value.kind) where an array is expected")
        }
        self.array = array
    }
}
