import Foundation
import Isthmus

/// The Swift step of examples/ml-pipeline: histograms of the directions of edges in square cells of an image.
enum DigitFeatures {
    struct InvalidInput: Error, CustomStringConvertible {
        let description: String
    }

    /// More directions than degrees say nothing about an image.
    private static let directionsMax = 360

    /// A row for each image. `images` has the shape (images, side, side), and `cell` divides the side.
    static func histograms(_ images: NDArray, cell: Int, directions: Int) throws -> NDArray {
        let shape = images.shape
        guard shape.count == 3, shape[1] == shape[2], shape[1] > 0, cell > 0, shape[1] % cell == 0 else {
            throw InvalidInput(description: "cells of \(cell) pixels do not tile square images of \(shape)")
        }
        guard (1...directionsMax).contains(directions) else {
            throw InvalidInput(description: "directions is from 1 to \(directionsMax), not \(directions)")
        }
        let pixels = try images.elements(as: Double.self)
        guard pixels.allSatisfy(\.isFinite) else { throw InvalidInput(description: "a pixel is not finite") }
        let side = shape[1]
        let rows = (0..<shape[0]).flatMap { image in
            let start = image * side * side
            return histogram(pixels[start..<(start + side * side)], side: side, cell, directions)
        }
        return try NDArray(rows, shape: [shape[0], (side / cell) * (side / cell) * directions])
    }

    private static func histogram(
        _ image: ArraySlice<Double>, side: Int, _ cell: Int, _ directions: Int
    ) -> [Double] {
        func pixel(_ x: Int, _ y: Int) -> Double {
            (0..<side).contains(x) && (0..<side).contains(y) ? image[image.startIndex + y * side + x] : 0
        }
        let cells = side / cell
        var bins = [Double](repeating: 0, count: cells * cells * directions)
        for y in 0..<side {
            for x in 0..<side {
                let across = pixel(x + 1, y) - pixel(x - 1, y)
                let down = pixel(x, y + 1) - pixel(x, y - 1)
                let turns = atan2(down, across) / (2 * Double.pi) + 1
                let direction = Int((turns * Double(directions)).rounded()) % directions
                let place = (y / cell) * cells + x / cell
                bins[place * directions + direction] += hypot(across, down)
            }
        }
        // Bold and faint strokes get the same features.
        let total = bins.reduce(0, +)
        return total > 0 ? bins.map { ($0 / total).squareRoot() } : bins
    }
}
