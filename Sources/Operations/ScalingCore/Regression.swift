// Least squares with four inputs, in which old samples fade. It keeps the normal equations, and improves
// their solution by a few Gauss-Seidel sweeps after each sample.

struct Regression {
    typealias Inputs = SIMD4<Double>

    private var products = [Inputs](repeating: .zero, count: Inputs.scalarCount)
    private var targets = Inputs.zero
    private var coefficients = Inputs.zero

    /// Keeps the solution small where inputs say the same.
    private static let ridge = 0.01

    func predict(_ inputs: Inputs) -> Double { (coefficients * inputs).sum() }

    mutating func learn(_ inputs: Inputs, target: Double, keeping share: Double) {
        targets = targets * share + inputs * target
        for row in products.indices { products[row] = products[row] * share + inputs * inputs[row] }
        for _ in 0..<3 {
            for row in products.indices {
                let diagonal = products[row][row] * (1 + Self.ridge)
                coefficients[row] = 0
                if diagonal > 1e-9 { coefficients[row] = (targets[row] - predict(products[row])) / diagonal }
            }
        }
    }
}
