import FoundationEssentials
import Isthmus

private func scaled(_ array: NDArray, by factor: Double) throws -> NDArray {
    try array.withSpan(as: Double.self) { input in
        try NDArray(shape: array.shape, of: Double.self) { output in
            for index in input.indices { output[index] = factor * input[index] }
        }
    }
}

func registerSpans(in registry: inout TaskRegistry) {
    registry.register("scaled") { (array: NDArray, factor: Double) in try scaled(array, by: factor) }
    registry.register("scaledEach") { (arrays: [String: NDArray]) in
        try arrays.mapValues { try scaled($0, by: 2) }
    }
    // Whether the elements were read where they arrived.
    registry.register("isReadInPlace") { (array: NDArray) throws -> Bool in
        let arrived = unsafe array.data.withUnsafeBytes { Int(bitPattern: $0.baseAddress) }
        return try array.withSpan(as: Double.self) { span in
            unsafe span.withUnsafeBytes { Int(bitPattern: $0.baseAddress) } == arrived
        }
    }
}
