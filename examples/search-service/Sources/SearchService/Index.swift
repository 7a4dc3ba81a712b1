import Hummingbird

struct Match: ResponseEncodable {
    let text: String
    let score: Double
}

/// The documents and their vectors, in the memory of the server.
actor Index {
    private var vectors: [String: [Double]] = [:]

    func add(_ text: String, _ vector: [Double]) { vectors[text] = vector }

    /// All vectors have the length 1, so their dot product is the cosine of their angle.
    func best(_ count: Int, for query: [Double]) -> [Match] {
        let matches = vectors.map { text, vector in
            Match(text: text, score: zip(vector, query).reduce(0) { $0 + $1.0 * $1.1 })
        }
        return Array(matches.sorted { $0.score > $1.score }.prefix(count))
    }
}
