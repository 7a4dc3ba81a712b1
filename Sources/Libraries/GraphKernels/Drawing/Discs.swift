/// Paints a disc with a smooth edge around each of `cells`, each over those before it.
///
/// `colors` has red, green, blue and alpha for each cell, and so has `image` for each pixel.
package func drawDiscs(
    around cells: Span<Int64>, colors: Span<UInt8>, radius: Double, width: Int,
    on image: inout MutableSpan<UInt8>, watch: inout Watch
) throws(KernelError) {
    guard width > 0, image.count % (4 * width) == 0, colors.count == 4 * cells.count else {
        throw .refused("the image or the colours do not have the size that was given")
    }
    guard radius >= 0, radius <= Double(Int16.max) else { throw .refused("\(radius) is not a radius") }
    let (height, brush) = (image.count / 4 / width, brush(radius: radius))
    for index in cells.indices {
        guard cells[index] >= 0, cells[index] < width * height else {
            throw .refused("the cell \(cells[index]) is not in the image")
        }
        let (row, column) = Int(cells[index]).quotientAndRemainder(dividingBy: width)
        let opacity = Float(colors[4 * index + 3]) / 255
        for (across, up, coverage) in brush {
            let (x, y) = (column &+ across, row &+ up)
            guard x >= 0, x < width, y >= 0, y < height else { continue }
            let (at, above) = (4 &* (y &* width &+ x), opacity * coverage)
            let alpha = above + Float(image[at &+ 3]) / 255 * (1 - above)
            guard alpha > 0 else { continue }
            for channel in 0..<3 {
                let (old, new) = (Float(image[at &+ channel]), Float(colors[4 &* index &+ channel]))
                image[at &+ channel] = UInt8(old + (new - old) * (above / alpha) + 0.5)
            }
            image[at &+ 3] = UInt8(alpha * 255 + 0.5)
        }
        try watch.worked(brush.count)
    }
}

/// The pixels that a disc touches, from its centre, and about how much of each it covers.
private func brush(radius: Double) -> [(across: Int, up: Int, coverage: Float)] {
    let reach = Int(radius.rounded(.up))
    var pixels: [(across: Int, up: Int, coverage: Float)] = []
    for up in -reach...reach {
        for across in -reach...reach {
            let distance = Double(across * across + up * up).squareRoot()
            let coverage = distance == 0 ? 1 : min(radius + 0.5 - distance, 1)
            if coverage > 0 { pixels.append((across, up, Float(coverage))) }
        }
    }
    return pixels
}
